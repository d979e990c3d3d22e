import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readServeConfiguration } from '../../../../server/config/serve-flags.ts';
import { checkClientExposure, checkWildcardUrls } from '../../../../server/member/start/start-warnings.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

const PASSWORD = 'correct horse battery staple';

describe('ETCD_ROOT_PASSWORD', () => {
  let directory: string;
  let endpoint: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-first-'));
    endpoint = `127.0.0.1:${await freePort()}`;
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  async function start(env: Record<string, string>): Promise<TestProcess> {
    const url = `http://${endpoint}`;
    const flags = [
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--listen-peer-urls',
      'http://127.0.0.1:0',
    ];
    const server = new TestProcess(
      process.execPath,
      [rosterMain, 'serve', '--data-dir', join(directory, 'data'), ...flags],
      env,
    );
    await server.waitForLog('"msg":"serving clients"');
    return server;
  }
  const tryRead = async (identity: { user?: string; password?: string } = {}) => {
    const client = new Client({ endpoints: [endpoint], ...identity });
    try {
      return await client.get('a').then(
        () => 'allowed',
        (error: Error) => error.message,
      );
    } finally {
      client.close();
    }
  };
  const root = (password: string) => ({ user: 'root', password });

  it('protects the store from the first request and never overrides later changes', async () => {
    let server = await start({ ETCD_ROOT_PASSWORD: PASSWORD });
    expect({ stranger: await tryRead(), root: await tryRead(root(PASSWORD)) }).toEqual({
      stranger: 'etcdserver: user name is empty',
      root: 'allowed',
    });
    expect(server.stderr).toContain('authentication is enabled');
    expect(server.stderr).not.toContain(PASSWORD);
    await server.kill('SIGTERM');

    server = await start({ ETCD_ROOT_PASSWORD: 'another' });
    expect({ first: await tryRead(root(PASSWORD)), other: await tryRead(root('another')) }).toEqual({
      first: 'allowed',
      other: 'etcdserver: authentication failed, invalid user ID or password',
    });
    const post = async (path: string, body: object, token = '') => {
      const headers = { authorization: token };
      const response = await fetch(`http://${endpoint}/v3/auth/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      });
      return (await response.json()) as { token: string };
    };
    await post('disable', {}, (await post('authenticate', { name: 'root', password: PASSWORD })).token);
    await server.kill('SIGTERM');

    server = await start({ ETCD_ROOT_PASSWORD: PASSWORD });
    expect(await tryRead(), 'an operator has disabled authentication').toBe('allowed');
    expect(server.stderr).toContain('ETCD_ROOT_PASSWORD is ignored');
    await server.kill('SIGTERM');
  });

  it('can be read from a file, and a missing file is an error', async () => {
    const path = join(directory, 'password');
    await writeFile(path, `${PASSWORD}\n`);
    const readConfiguration = (environment: Record<string, string>) => readServeConfiguration([], environment);
    const { access, warnings } = readConfiguration({ ETCD_ROOT_PASSWORD_FILE: path, ALLOW_NONE_AUTHENTICATION: 'yes' });
    expect({ access, warnings }).toEqual({ access: { rootPassword: PASSWORD, openOnPurpose: true }, warnings: [] });
    expect(() => readConfiguration({ ETCD_ROOT_PASSWORD_FILE: join(directory, 'none') })).toThrow(
      'ETCD_ROOT_PASSWORD_FILE: ENOENT',
    );
  });
});

describe('startup warnings', () => {
  const parseFlags = (...args: string[]) => readServeConfiguration(args, {}).flags;
  const collectClientWarnings = (url: string, ...extraFlags: string[]) =>
    checkClientExposure(
      parseFlags('--listen-client-urls', url, '--advertise-client-urls', 'http://a:1', ...extraFlags),
    );
  const tls = ['--cert-file=c', '--key-file=k'];

  it('name advertised addresses that other hosts cannot connect to', () => {
    const wildcardFlags = parseFlags(
      '--advertise-client-urls',
      'http://0.0.0.0:2379,http://a:1',
      '--initial-advertise-peer-urls',
      'http://[::]:2380',
    );
    expect(checkWildcardUrls(wildcardFlags, true)).toEqual([
      expect.stringContaining('--advertise-client-urls http://0.0.0.0:2379: other hosts cannot connect'),
      expect.stringContaining('--initial-advertise-peer-urls http://[::]:2380: other hosts cannot connect'),
    ]);
    expect(checkWildcardUrls(wildcardFlags, false)).toHaveLength(1);
    expect(checkWildcardUrls(parseFlags(), true)).toEqual([]);
  });

  it('name client URLs where anyone can read and write keys', () => {
    expect(collectClientWarnings('http://0.0.0.0:2379,http://127.0.0.1:2379')).toEqual([
      expect.stringContaining('anyone who can reach http://0.0.0.0:2379 can read and modify all keys'),
    ]);
    expect(collectClientWarnings('https://10.0.0.1:2379', ...tls)).toHaveLength(1);
    expect(collectClientWarnings('https://10.0.0.1:2379', ...tls, '--trusted-ca-file=ca')).toEqual([]);
    expect(collectClientWarnings('http://localhost:1,http://127.0.0.1:1,http://[::1]:1')).toEqual([]);
  });
});
