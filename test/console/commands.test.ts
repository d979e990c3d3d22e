import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Client, keyBytes } from '../../client/index.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { requirePeers } from '../support/peers.ts';
import { rosterctlMain } from '../support/roster.ts';

/** Commands from "Copy as" must have the same effect as the console action. */

/** Browser modules are imported dynamically because their types are not available to the tests. */
const importModule = (name: string) => import(`../../console/store/${name}.ts`);
const KEYS = ['/app/port', "it's a key", '-flag', 'ключ\n', '\xff\0'];
const VALUES = ['8080', '-1 "$HOME" \\', '', '@a\nb\n', 'x'];

let server: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  server = await startEmbedded();
  client = new Client({ endpoints: [server.endpoint] });
  vi.stubGlobal('location', new URL(`http://${server.endpoint}/console/`));
});
afterAll(async () => {
  vi.unstubAllGlobals();
  client.close();
  await server.stop();
});

async function runShell(command: string): Promise<string> {
  const script = `set -e\nrosterctl() { '${process.execPath}' '${rosterctlMain}' "$@"; }\n${command}`;
  return (await promisify(execFile)('bash', ['-c', script])).stdout;
}

async function runTypeScript(code: string): Promise<void> {
  const AsyncFunction = (async () => {}).constructor as new (
    ...texts: string[]
  ) => (...values: unknown[]) => Promise<void>;
  await new AsyncFunction('client', 'keyBytes', code)(client, keyBytes);
}

const bytes = (text: string) => Buffer.from(text, [...text].some((unit) => unit > '\xff') ? 'utf8' : 'latin1');

it('saves, reads and deletes keys with arbitrary names and values', async (context) => {
  requirePeers(context, 'curl');
  const {
    formatSaveCommands: saveCommands,
    formatDeleteCommands: deleteCommands,
    formatReadCommands: readCommands,
  } = await importModule('commands');
  for (const [i, name] of KEYS.entries()) {
    const [key, value] = [bytes(name).toString('latin1'), bytes(VALUES[i]!).toString('latin1')];
    const readStored = async () => (await client.get(bytes(name)))?.value;
    for (const format of ['rosterctl', 'curl', 'TypeScript']) {
      // The shell cannot pass a NUL byte in an argument.
      if (format === 'rosterctl' && key.includes('\0')) continue;
      const run = format === 'TypeScript' ? runTypeScript : runShell;
      await run(saveCommands(key, value, 0)[format]);
      expect([format, name, Buffer.from((await readStored()) ?? 'none')]).toEqual([format, name, bytes(VALUES[i]!)]);
      await run(readCommands(key)[format]);
      await run(deleteCommands(key, (await client.get(bytes(name)))!.mod_revision)[format]);
      expect([format, name, await readStored()]).toEqual([format, name, undefined]);
    }
  }
});

it('records the reason for a change in the history', async (context) => {
  requirePeers(context, 'curl');
  const { formatSaveCommands: saveCommands } = await importModule('commands');
  for (const format of ['rosterctl', 'curl', 'TypeScript']) {
    const reason = `it's a new disk: 磁盘 (${format})`;
    await (format === 'TypeScript' ? runTypeScript : runShell)(saveCommands(format, 'x', 0, reason)[format]);
    const { mod_revision: revision } = (await client.get(format))!;
    const { authors } = await client.authors({ changes: [{ key: format, revision }] });
    expect(authors.map((author) => author.reason)).toEqual([reason]);
  }
});

it('generates commands with the same effect as the API request', async (context) => {
  requirePeers(context, 'curl');
  const { formatCallCommands: callCommands } = await importModule('call-commands');
  const transaction = {
    path: 'kv/txn',
    request: {
      compare: [{ key: btoa('a "b"'), target: 'VERSION', result: 'EQUAL', version: '0' }],
      success: [{ request_put: { key: btoa('a "b"'), value: btoa('one\ntwo') } }],
      failure: [{ request_delete_range: { key: btoa('a "b"') } }],
    },
  };
  const permission = { permType: 'READWRITE', key: btoa('/app/'), range_end: btoa('/app0') };
  const calls = [
    { path: 'auth/role/add', request: { name: 'my role' } },
    { path: 'auth/role/grant', request: { name: 'my role', perm: permission } },
    { path: 'auth/role/revoke', request: { role: 'my role', key: permission.key, range_end: permission.range_end } },
    { path: 'auth/role/delete', request: { role: 'my role' } },
  ];
  for (const format of ['rosterctl', 'curl', 'TypeScript']) {
    const run = format === 'TypeScript' ? runTypeScript : runShell;
    await run(callCommands(transaction)[format]);
    expect(Buffer.from((await client.get('a "b"'))!.value).toString()).toBe('one\ntwo');
    await run(callCommands(transaction)[format]);
    expect(await client.get('a "b"')).toBeUndefined();
    // Each call fails if the previous one had no effect.
    for (const call of calls) expect(String(await run(callCommands(call)[format]))).not.toContain('"code"');
    const { ID } = await client.leaseGrant(600);
    await run(callCommands({ path: 'lease/revoke', request: { ID: String(ID) } })[format]);
    expect((await client.leases()).leases).toEqual([]);
  }
});
