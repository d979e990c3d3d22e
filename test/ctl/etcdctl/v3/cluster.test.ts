import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../../../support/ports.ts';
import { type RunningCluster, startCluster, startRoster } from '../../../support/roster.ts';
import { type Outcome, type RunOptions, rosterctl } from '../../run-ctl.ts';

/** A TCP proxy in front of a server. `disconnect` drops all connections, and `listen` reopens the same port. */
class InterruptibleProxy {
  readonly #target: { host: string; port: number };
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;
  #port = 0;
  /** Bytes sent to the server. */
  bytes = 0;

  private constructor(endpoint: string) {
    const [host, port] = endpoint.split(':') as [string, string];
    this.#target = { host, port: Number(port) };
  }

  static async start(endpoint: string): Promise<InterruptibleProxy> {
    const proxy = new InterruptibleProxy(endpoint);
    await proxy.listen();
    return proxy;
  }

  get endpoint(): string {
    return `127.0.0.1:${this.#port}`;
  }

  async listen(): Promise<void> {
    const server = createServer((downstream) => {
      const upstream = connect(this.#target);
      for (const [source, destination] of [
        [downstream, upstream],
        [upstream, downstream],
      ] as const) {
        this.#sockets.add(source);
        source.on('error', () => destination.destroy()).on('close', () => destination.destroy());
        source.pipe(destination);
      }
      downstream.on('data', (chunk: Buffer) => {
        this.bytes += chunk.length;
      });
    });
    this.#server = server;
    await new Promise<void>((resolve) => server.listen(this.#port, '127.0.0.1', resolve));
    this.#port = (server.address() as AddressInfo).port;
  }

  disconnect(): void {
    this.#server?.close();
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }
}

/** Creates a command runner that resolves the endpoints on each call. */
const createCtl =
  (endpoints: () => string) =>
  (line: string, options: RunOptions = {}): Promise<Outcome> =>
    rosterctl(line.split(' '), { ...options, env: { ETCDCTL_ENDPOINTS: endpoints(), ...options.env } });

describe('rosterctl on a three-member cluster', () => {
  let cluster: RunningCluster;
  const ctl = createCtl(() => cluster.endpoints.join(','));
  beforeAll(async () => {
    cluster = await startCluster(3);
  });
  afterAll(() => cluster?.stop());

  it("move-leader transfers leadership and requires the leader's endpoint", async () => {
    const statuses = JSON.parse((await ctl('endpoint status -w json')).stdout.replace(/:(\d{16,})/g, ':"$1"'));
    const leader = statuses[0].Status.leader as string;
    const follower = statuses
      .map((entry: { Status: { header: { member_id: string } } }) => entry.Status.header.member_id)
      .find((id: string) => id !== leader);
    const hex = (id: string) => BigInt(id).toString(16);
    const firstEndpoint = cluster.members[0]!.endpoint;
    const isFollower =
      statuses.find((status: { Endpoint: string }) => status.Endpoint === firstEndpoint).Status.header.member_id !==
      leader;
    if (isFollower) {
      const rejected = await ctl(`move-leader ${hex(leader)} --endpoints ${firstEndpoint}`);
      expect(rejected).toMatchObject({
        code: 128,
        stderr: expect.stringMatching(
          `^Error: no leader endpoint given at \\[${firstEndpoint}\\]\nhint: send the request to the leader: --endpoints=http://127.0.0.1:\\d+\n$`,
        ),
      });
    }
    const moved = await ctl(`move-leader ${hex(follower)}`);
    expect(moved).toEqual({
      code: 0,
      stdout: `Leadership transferred from ${hex(leader)} to ${hex(follower)}\n`,
      stderr: '',
    });
  });

  it('endpoint status, health, hashkv and defrag query every member with --cluster', async () => {
    const flags = `--endpoints ${cluster.members[0]!.endpoint} --cluster`;
    expect((await ctl(`endpoint status ${flags}`)).stdout.trim().split('\n')).toHaveLength(3);
    const health = await ctl(`endpoint health ${flags} -w table`);
    expect(health.stdout.match(/\|\s+true \|/g)).toHaveLength(3);
    const hashes = new Set(
      (await ctl(`endpoint hashkv ${flags}`)).stdout
        .trim()
        .split('\n')
        .map((line) => line.split(', ')[1]),
    );
    expect(hashes.size).toBe(1);
    expect(
      (await ctl(`defrag ${flags}`)).stdout.match(/^Finished defragmenting etcd member\[http:.*\]\. took /gm),
    ).toHaveLength(3);
  });

  it('doctor --before-upgrade reports that the cluster is ready, and when the last snapshot was saved', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-fin-'));
    try {
      const saved = await ctl(`snapshot save ${dir}/snap.db --endpoints ${cluster.members[0]!.endpoint}`);
      expect(saved.code, saved.stderr).toBe(0);
      const { code, stdout } = await ctl('doctor --before-upgrade');
      expect(stdout).toMatch(/^Note: the last snapshot was saved within the last hour\.$/m);
      expect(stdout).toMatch(/^Ready to upgrade. .*\n$/m);
      expect(code).toBe(0);
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('member add, update and remove change the membership, and promote rejects an unstarted learner', async () => {
    const added = await ctl('member add four --learner --peer-urls http://127.0.0.1:1');
    const id =
      /^Member\s+([0-9a-f]+) added as learner to cluster\s+[0-9a-f]+\n\nETCD_NAME="four"\nETCD_INITIAL_CLUSTER=".*four=http:\/\/127\.0\.0\.1:1.*"\nETCD_INITIAL_ADVERTISE_PEER_URLS="http:\/\/127\.0\.0\.1:1"\nETCD_INITIAL_CLUSTER_STATE="existing"\n$/.exec(
        added.stdout,
      )![1]!;
    expect((await ctl(`member update ${id} --peer-urls http://127.0.0.1:2`)).stdout).toMatch(
      /^Member\s+[0-9a-f]+ updated in cluster/,
    );
    const unready = await ctl(`member promote ${id}`);
    expect({ code: unready.code, stderr: unready.stderr }).toEqual({
      code: 1,
      stderr: expect.stringContaining('in sync with leader'),
    });
    const { stdout } = await ctl('doctor');
    expect(stdout).toContain(`Warning: member ${id} was added but never started. Start it with`);
    expect((await ctl(`member remove ${id}`)).stdout).toMatch(/^Member\s+[0-9a-f]+ removed from cluster/);
    expect(await ctl('member add x --peer-urls 127.0.0.1:1')).toMatchObject({
      code: 1,
      stderr: 'Error: etcdserver: given member URLs are invalid\nhint: use the format http://HOST:PORT\n',
    });
    expect((await ctl('member add x http://127.0.0.1:1')).stderr).toContain(
      'did you mean --peer-urls=http://127.0.0.1:1',
    );
  });

  it('doctor reports stopped members and loss of quorum', async () => {
    const [a, b, c] = cluster.members;
    await b!.kill();
    const oneDown = await ctl(`doctor --endpoints ${a!.endpoint} --dial-timeout 1s`);
    expect(oneDown.code).toBe(1);
    expect(oneDown.stdout).toMatch(
      new RegExp(
        `^Error: http://${b!.endpoint} is unreachable: .*ECONNREFUSED.*\\. Nothing is listening at that address; check that the server is running`,
        'm',
      ),
    );
    await c!.kill();
    const twoDown = await ctl(`doctor --endpoints ${a!.endpoint} --dial-timeout 1s --command-timeout 2s`);
    expect(twoDown.code).toBe(1);
    expect(twoDown.stdout).toMatch(/^Error: .* (?:cannot serve reads|has no leader)/m);
    const upgrade = await ctl(
      `doctor --before-upgrade --endpoints ${a!.endpoint} --dial-timeout 1s --command-timeout 2s`,
    );
    expect(upgrade.stdout).toMatch(/\nNot ready to upgrade. .*\n$/);
    expect(upgrade.code).toBe(1);
    const findings = JSON.parse(
      (await ctl(`doctor --endpoints ${a!.endpoint} --dial-timeout 1s --command-timeout 2s -w json`)).stdout,
    );
    expect(findings.filter(({ severity }: { severity: string }) => severity === 'wrong').length).toBeGreaterThanOrEqual(
      3,
    );
    await b!.start();
    await c!.start();
    await expect.poll(async () => (await ctl('doctor')).code, { timeout: 40_000 }).toBe(0);
  });
});

it('doctor reports a member of the initial cluster that was never started', async () => {
  const absent = `http://127.0.0.1:${await freePort()}`;
  const cluster = await startCluster(2, (members) => [
    '--initial-cluster',
    [...members.map(({ name, peerUrl }) => `${name}=${peerUrl}`), `c=${absent}`].join(','),
  ]);
  try {
    const { code, stdout } = await createCtl(() => cluster.endpoints.join(','))('doctor');
    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: expect.stringMatching(/^Error: member c has never joined the cluster\. Start it with /),
    });
  } finally {
    await cluster.stop();
  }
});

describe('rosterctl on connection failures', () => {
  it('resumes a watch after a server restart has invalidated its token', async () => {
    const store = await startRoster();
    const ctl = createCtl(() => store.endpoint);
    const asRoot = (line: string, options: RunOptions = {}) => ctl(`--user root:secret ${line}`, options);
    try {
      for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable']) {
        expect((await ctl(line)).code).toBe(0);
      }
      const rejected = await ctl('get a');
      expect(rejected.stderr).toBe(
        'Error: etcdserver: user name is empty\nhint: authentication is enabled; pass --user NAME[:PASSWORD] or --token-file, or run rosterctl login\n',
      );
      const interrupt = new AbortController();
      let text = '';
      const watching = asRoot('watch /r/ --prefix', {
        signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(100_000)]),
        onStdout: (all) => {
          text = all;
          if (all.includes('after')) interrupt.abort();
        },
      });
      await expect
        .poll(
          async () => {
            await asRoot('put /r/a before');
            return text;
          },
          { timeout: 20_000 },
        )
        .toContain('before');
      await store.kill();
      await store.start();
      expect((await asRoot('put /r/a after')).code).toBe(0);
      const outcome = await watching;
      expect(outcome.stdout).toContain('PUT\n/r/a\nafter\n');
      // On a busy machine, the restart can take long enough for the watch to report the outage.
      expect({ code: outcome.code, stderr: outcome.stderr }).toEqual({
        code: 5,
        stderr: expect.stringMatching(/^(?:waiting for a connection: .*\nhint: .*\n)?$/),
      });
      expect((await ctl('--auth-jwt-token nonsense get a')).stderr).toContain('invalid auth token');
      const env = { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'secret' };
      expect((await ctl('get /r/a --print-value-only', { env })).stdout).toBe('after\n');
      expect((await ctl('get /r/a --user root')).stderr).toContain('standard input is not a terminal');
    } finally {
      await store.stop();
    }
  });

  it.each([
    ['an event', '', true],
    ['nothing', '', false],
    ['nothing, with --rev', '--rev 1', false],
  ])(
    'reports the compacted revisions that a disconnected watch missed (previously received: %s)',
    async (_what, flags, hasPriorEvent) => {
      const store = await startRoster();
      const proxy = await InterruptibleProxy.start(store.endpoint);
      const ctl = createCtl(() => store.endpoint);
      try {
        const interrupt = new AbortController();
        let output = '';
        const watching = rosterctl(`watch /c/ --prefix ${flags}`.trim().split(' '), {
          env: { ETCDCTL_ENDPOINTS: proxy.endpoint },
          signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(40_000)]),
          onStdout: (text) => {
            output = text;
            if (text.includes('/c/end')) interrupt.abort();
          },
        });
        await expect.poll(() => proxy.bytes, { timeout: 20_000 }).toBeGreaterThan(0);
        const countWatchers = async () =>
          /^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(
            await (await fetch(`http://${store.endpoint}/metrics`)).text(),
          )![1];
        await expect.poll(countWatchers, { timeout: 20_000 }).toBe('1');
        if (hasPriorEvent) {
          await ctl('put /c/a 1');
          await expect.poll(() => output, { timeout: 20_000 }).toContain('/c/a');
        }
        const since = Number(/"revision":(\d+)/.exec((await ctl('get x -w json')).stdout)![1]);
        proxy.disconnect();
        for (const line of ['put /c/b 1', 'put /c/b 2', 'put /c/gone 1', 'del /c/gone']) await ctl(line);
        expect((await ctl(`compaction ${since + 4}`)).code).toBe(0);
        await ctl('put /c/end 1');
        await proxy.listen();
        const outcome = await watching;
        expect(outcome.stdout).toBe(`${hasPriorEvent ? 'PUT\n/c/a\n1\n' : ''}PUT\n/c/b\n2\nPUT\n/c/end\n1\n`);
        const from = flags === '' ? since + 1 : 1;
        expect(outcome.stderr).toContain(
          `missed revisions ${from} to ${since + 4}, which were compacted before they could be read`,
        );
      } finally {
        proxy.disconnect();
        await store.stop();
      }
    },
  );

  it('reports the endpoint and a remedy when no server is reachable', async () => {
    const v3Outcome = await rosterctl('get a --endpoints 127.0.0.1:1 --dial-timeout 100ms'.split(' '));
    expect(v3Outcome.code).toBe(1);
    expect(v3Outcome.stderr).toMatch(
      /^Error: 127\.0\.0\.1:1: connect ECONNREFUSED .*\nhint: nothing is listening at that address; check that the server/,
    );
    const v2Outcome = await rosterctl('--endpoints http://127.0.0.1:1 ls'.split(' '));
    expect(v2Outcome.code).toBe(2);
    expect(v2Outcome.stderr).toMatch(
      /^Error: {2}no cluster member is reachable: http:\/\/127\.0\.0\.1:1: connect ECONNREFUSED.*\nhint: /,
    );
    const health = await rosterctl('--endpoints http://127.0.0.1:1 cluster-health'.split(' '));
    expect({ code: health.code, stdout: health.stdout }).toEqual({
      code: 4,
      stdout: 'cluster may be unhealthy: failed to list members\n',
    });
    const doctor = await rosterctl('doctor --endpoints 127.0.0.1:1 --dial-timeout 100ms'.split(' '));
    expect({ code: doctor.code, stdout: doctor.stdout }).toEqual({
      code: 1,
      stdout: expect.stringMatching(/^Error: 127\.0\.0\.1:1 is unreachable/),
    });
    const { stderr } = await rosterctl('check datascale --endpoints 127.0.0.1:1 --dial-timeout 100ms'.split(' '));
    expect(stderr).toContain('ECONNREFUSED');
  });
});
