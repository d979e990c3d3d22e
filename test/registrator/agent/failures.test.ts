import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { CHECK_DEFAULTS, type Check } from '../../../health-checks/check.ts';
import {
  FAILED_CHECKS_MAX,
  FAILURE_TEXT_MAX,
  FAILURES_MAX,
  FAILURES_PREFIX,
  type FailureRecord,
} from '../../../model/services/failure.ts';
import { type RunningAgent, startAgent } from '../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../registrator/agent/agent-options.ts';
import { ReportSource } from '../../../registrator/agent/reports.ts';
import { LAYOUT_NAMES, parseLayout } from '../../../registrator/layouts/layouts.ts';
import { sanitizeText } from '../../../registrator/service/sanitize-text.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import type { Sink } from '../../../registrator/service/sink.ts';
import type { Source } from '../../../registrator/sources/source.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../store.ts';
import { eventually } from '../wait.ts';
import { toServiceSet } from './service-set.ts';

const WARNING = 'warn cannot publish health check failures; service registration is not affected';

let store: RunningStore;
let client: Client;
let directory: string;
const agents: RunningAgent[] = [];
const cleanups: (() => Promise<void>)[] = [];

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-failures-'));
});
afterEach(async () => {
  for (const agent of agents.splice(0)) await agent.close();
  for (const clean of cleanups.splice(0)) await clean();
  await rm(directory, { recursive: true, force: true });
});

async function start(overrides: Partial<AgentOptions> = {}, agentClient = client) {
  const log = createRecordingLog();
  const options = {
    hostname: 'h1',
    files: directory,
    address: [{ kind: 'ip', ip: '10.0.0.1' }] as const,
    ...overrides,
  };
  const agent = await startAgent(options, { client: agentClient, log });
  agents.push(agent);
  return { agent, log };
}

async function readFailuresFrom(reader: Client): Promise<Record<string, FailureRecord>> {
  const { pairs } = await readContents(reader, FAILURES_PREFIX);
  return Object.fromEntries(
    Object.entries(pairs).map(([key, value]) => [key.slice(FAILURES_PREFIX.length), JSON.parse(value)]),
  );
}

const readFailures = () => readFailuresFrom(client);

/** Defines a service with a local command check that prints the file `says` and passes if the file is empty. */
async function defineService(extraConfig = ''): Promise<void> {
  const command = JSON.stringify([
    'sh',
    '-c',
    `said=$(cat ${directory}/says); printf %s "$said"; test -z "$said"`,
    'secret',
  ]);
  const check = `{ command = ${command}, interval = "100ms", timeout = "1m", fall = 1, grace = "0s" }`;
  await writeFile(
    join(directory, 'geo.toml'),
    `[[service]]\nname = "geo"\nport = 80\nattrs = { zone = "a" }\ncheck = ${check}\n${extraConfig}`,
  );
}
const setCheckOutput = (text: string): Promise<void> => writeFile(join(directory, 'says'), text);

describe('failure records', () => {
  const etcd = findPeer('etcd');
  it.each(etcd === undefined ? ['Roster'] : ['Roster', 'etcd'])(
    'exist while a service is failing, with all layouts enabled: %s',
    async (kind) => {
      const other = kind === 'etcd' ? await startEtcd(etcd!) : undefined;
      const endpoint = other?.endpoint ?? store.endpoint;
      const client = new Client({ endpoints: [endpoint] });
      cleanups.push(async () => {
        client.close();
        await other?.stop();
      });
      const readStoreFailures = () => readFailuresFrom(client);
      const runFailing = (args: string) => rosterctl(['--endpoints', endpoint, 'failing', ...args.split(' ')]);
      await setCheckOutput('');
      await defineService();
      const layouts = LAYOUT_NAMES.filter((name) => name !== 'template').map(parseLayout);
      const { agent } = await start({ layouts }, client);
      await agent.ready;
      expect(await readStoreFailures()).toEqual({});
      expect(await runFailing('geo')).toMatchObject({ code: 0, stdout: 'No failing instances reported.\n' });
      await setCheckOutput('\u001b[31mdisk full\u001b[0m\n');
      const record = (await eventually('the record', async () => (await readStoreFailures())['geo/h1:geo:80']))!;
      const since = expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
      expect(record).toEqual({
        since,
        address: '10.0.0.1:80',
        agent: 'h1',
        host: 'h1',
        zone: 'a',
        checks: [{ check: 'command sh', since, output: 'status 1: disk full' }],
      });
      const [lease] = (await readContents(client, FAILURES_PREFIX)).leases;
      expect((await readContents(client, '/catalog')).leases).toEqual(new Set([lease]));
      expect(await runFailing('geo')).toEqual({
        code: 1,
        stderr: '',
        stdout: `geo/h1:geo:80 at 10.0.0.1:80 on h1 since ${record.since}\n  command sh: status 1: disk full\n`,
      });
      expect((await runFailing('other')).code).toBe(0);
      expect(JSON.parse((await runFailing('geo -w json')).stdout)).toMatchObject([
        { kind: 'service', since: record.since },
      ]);
      await setCheckOutput('');
      await eventually('no record', async () => Object.keys(await readStoreFailures()).length === 0);
      expect(Object.keys((await readContents(client, '/services')).pairs)).toEqual(['/services/geo/h1:geo:80']);
    },
  );

  it('are not rewritten while 1,000 failing checks change their output on every run', async () => {
    let probes = 0;
    const run = async (): Promise<void> => {
      throw new Error(`attempt ${probes++}`);
    };
    const services = Array.from({ length: 1_000 }, (_, i): AgentService => {
      const check: Check = { ...CHECK_DEFAULTS, probe: { text: 'x', run }, intervalMs: 100, fall: 1, graceMs: 0 };
      const base = {
        id: `h1:s${i}:80`,
        name: `s${i}`,
        ip: '10.0.0.1',
        port: 80,
        protocol: 'tcp',
        state: 'up',
      } as const;
      return { ...base, tags: [], attrs: {}, origin: 'test', checks: [check] };
    });
    const source: Source = {
      name: 'test',
      start(sink: Sink) {
        sink.set('all', services);
        sink.ready();
      },
      close: async () => {},
    };
    const { agent } = await start({ sources: [source], layouts: [parseLayout('json')], verifyMs: 100 });
    await agent.ready;
    await eventually('all records', async () => Object.keys(await readFailures()).length === 1_000);
    // The last services' documents may be written after their failure records.
    const isQuiet = async () => {
      const { revision } = await readContents(client, '/');
      const before = probes;
      await eventually('ten rounds', () => probes > before + 10_000);
      return (await readContents(client, '/')).revision === revision;
    };
    expect((await isQuiet()) || (await isQuiet())).toBe(true);
  });

  it('keep their start time across an agent restart and are removed when the agent stops', async () => {
    await setCheckOutput('disk full');
    await defineService();
    const { agent: first } = await start();
    const before = await eventually('the record', async () => (await readFailures())['geo/h1:geo:80']);
    const [lease] = (await readContents(client, FAILURES_PREFIX)).leases;
    await first.close({ kind: 'keep' });
    await setCheckOutput('disk still full');
    const { agent: second } = await start();
    await eventually('the next lease', async () => !(await readContents(client, FAILURES_PREFIX)).leases.has(lease!));
    expect((await readFailures())['geo/h1:geo:80']).toEqual(before);
    await second.close();
    expect(await readFailures()).toEqual({});
  });

  it('log one warning and do not block registration if the store rejects them', async () => {
    const secured = await startStore();
    const agentClient = new Client({ endpoints: [secured.endpoint], user: 'agent', password: 'pw' });
    const root = new Client({ endpoints: [secured.endpoint], user: 'root', password: 'pw' });
    try {
      for (const command of [
        'user add root:pw',
        'user grant-role root root',
        'user add agent:pw',
        'role add agent',
        'role grant-permission agent readwrite /services/ --prefix',
        'user grant-role agent agent',
        'auth enable',
      ]) {
        const { code, stderr } = await rosterctl(['--endpoints', secured.endpoint, ...command.split(' ')]);
        expect({ code, stderr }).toMatchObject({ code: 0 });
      }
      await setCheckOutput('disk full');
      await defineService('[[service]]\nname = "fine"\nport = 81\n');
      const { agent, log } = await start({ verifyMs: 20 }, agentClient);
      await agent.ready;
      await eventually('the warning', () => log.lines.includes(WARNING));
      await setCheckOutput('');
      await eventually(
        'the service',
        async () => Object.keys((await readContents(agentClient, '/services/')).pairs).length === 2,
      );
      expect(log.lines.filter((line) => line === WARNING)).toHaveLength(1);
      expect(await readFailuresFrom(root)).toEqual({});
      expect(agent.writes.trouble).toBe('');
      await agent.close();
    } finally {
      agentClient.close();
      root.close();
      await secured.stop();
    }
  });
});

describe('ReportSource', () => {
  const failure = (sinceMs: number, check = 'tcp') => ({ check, sinceMs, output: `at ${sinceMs}` });
  const base = { name: 'geo', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', tags: [], attrs: {} } as const;
  const geo = (overrides: Partial<AgentService> = {}): AgentService => ({
    ...base,
    id: 'a',
    origin: 'test',
    ...overrides,
  });
  const parseRecords = (reports: ReportSource) =>
    [...reports.listDesired().values()].map(({ value }) => JSON.parse(value) as FailureRecord);

  it('resets the start time only if the service was healthy in between', () => {
    let services = [geo({ state: 'failing', failures: [failure(1)] })];
    const reports = new ReportSource(
      'h1',
      toServiceSet(() => services),
      createRecordingLog(),
    );
    const [first] = parseRecords(reports);
    expect(first).toMatchObject({ since: '1970-01-01T00:00:00.001Z', checks: [{ output: 'at 1' }] });
    const applyStates = (...states: AgentService[]) => {
      let last: FailureRecord[] = [];
      for (const state of states) {
        services = [state];
        last = parseRecords(reports);
      }
      return last[0];
    };
    const failingAgain = geo({ state: 'failing', failures: [failure(2)] });
    expect(applyStates(failingAgain)).toEqual(first);
    // A restarted agent has no check result yet.
    expect(applyStates(geo({ state: 'starting' }), failingAgain)).toEqual(first);
    expect(applyStates({ ...failingAgain, held: true })).toEqual({ ...first, held: true });
    const both = applyStates({ ...failingAgain, failures: [failure(2), failure(5, 'http')] })!;
    expect(both.checks).toMatchObject([{ output: 'at 1' }, { output: 'at 5' }]);
    expect(applyStates({ ...failingAgain, failures: [failure(5, 'http')] })!.since).toBe('1970-01-01T00:00:00.005Z');
    expect(applyStates(geo(), geo({ failures: [failure(3)] }))!.since).toBe('1970-01-01T00:00:00.003Z');
    expect(applyStates(geo({ failures: [failure(4, 'http')] }))!.checks).toMatchObject([
      { check: 'http', output: 'at 4' },
    ]);
  });

  it('ignores malformed records written by other applications', () => {
    for (const stored of ['', 'null', '{"checks":3}', '{"checks":[{"check":"tcp","since":"soon"}]}', '[]']) {
      const reports = new ReportSource(
        'h1',
        toServiceSet(() => [geo({ failures: [failure(1)] })]),
        createRecordingLog(),
      );
      reports.restore(new Map([[`${FAILURES_PREFIX}geo/a`, stored]]));
      expect(parseRecords(reports)[0]!.checks).toMatchObject([{ output: 'at 1' }]);
    }
  });

  it('limits the number of services and checks', () => {
    const failures = Array.from({ length: FAILED_CHECKS_MAX + 1 }, (_, i) => failure(i));
    const services = Array.from({ length: FAILURES_MAX + 1 }, (_, i) => geo({ id: `${i}`, failures }));
    const log = createRecordingLog();
    const reports = new ReportSource(
      'h1',
      toServiceSet(() => services),
      log,
    );
    for (const round of [1, 2]) expect(parseRecords(reports), `round ${round}`).toHaveLength(FAILURES_MAX);
    expect(parseRecords(reports)[0]!.checks).toHaveLength(FAILED_CHECKS_MAX);
    expect(log.lines).toEqual([
      `warn too many unhealthy instances; publishing check output for only the first ${FAILURES_MAX}`,
    ]);
  });
});

describe('sanitizeText', () => {
  it.each([
    ['\u001b[31mred\u001b[0m\r\nnext\u0007\u0000\n', 'red\nnext'],
    ['a\u202egnp.exe', 'agnp.exe'],
    ['half \ud83d', 'half \ufffd'],
    ['👩‍🚒 é', '👩‍🚒 é'],
  ])('sanitizes %j', (text, expected) => expect(sanitizeText(text)).toBe(expected));

  it('truncates long strings at a character boundary', () => {
    const truncated = sanitizeText('👍'.repeat(FAILURE_TEXT_MAX + 1));
    expect(truncated).toBe(`${'👍'.repeat(FAILURE_TEXT_MAX - 3)}...`);
    expect(sanitizeText('👍'.repeat(FAILURE_TEXT_MAX))).toHaveLength(2 * FAILURE_TEXT_MAX);
  });
});
