/**
 * Runs every member and endpoint command of Debian's `etcdctl` against a three-member cluster, with both valid and
 * invalid arguments. New members start with the environment that `member add` prints. The transcript masks everything
 * that varies between clusters, and replaces IDs and addresses with names.
 */
import { execFile } from 'node:child_process';
import { expect } from 'vitest';
import { sleep } from '../../../lib/async/wait.ts';
import { Cluster } from './cluster.ts';
import { type ClusterKind, Member } from './processes.ts';

const COMMAND_TIMEOUT_MS = 20_000;
const RETRY_TIMEOUT_MS = 30_000;

interface CommandOptions {
  /** Retries the command while its output matches, and records only the final output. */
  retryWhile?: RegExp;
  /** The members to connect to. Defaults to the first member. */
  endpoints?: readonly Member[];
}

class Session {
  readonly cluster: Cluster;
  readonly transcript: string[] = [];
  readonly #etcdctl: string;
  /** Maps IDs (decimal and hexadecimal) and addresses to the names that replace them. */
  readonly #placeholders = new Map<string, string>();
  readonly #ids = new Map<string, bigint>();
  readonly #hashes = new Map<string, string>();

  constructor(cluster: Cluster, etcdctl: string) {
    this.cluster = cluster;
    this.#etcdctl = etcdctl;
    for (const member of cluster.members) this.registerAddresses(member);
  }

  registerAddresses(member: Member): void {
    this.#placeholders.set(`127.0.0.1:${member.config.clientPort}`, `<client ${member.name}>`);
    for (const host of ['127.0.0.1', 'localhost']) {
      this.#placeholders.set(`${host}:${member.config.advertisedPeerPort}`, `<peer ${member.name} at ${host}>`);
    }
  }

  /** Looks up all member IDs by peer URL, because a member has no name until it first starts. */
  async refreshMemberIds(): Promise<void> {
    const admin = this.cluster.admin(this.cluster.members[0]!);
    const status = await admin.status();
    this.#registerId(status.header!.cluster_id, '<cluster>');
    for (const { ID, peerURLs } of await admin.memberList()) {
      const port = new URL(peerURLs[0]!).port;
      const name = this.#placeholders.get(`127.0.0.1:${port}`)!.split(' ')[1]!;
      this.#ids.set(name, ID);
      this.#registerId(ID, `<id ${name}>`);
    }
  }

  formatMemberId(name: string): string {
    return this.#ids.get(name)!.toString(16);
  }

  /** Runs a command, expanding `$name` to that member's ID. Resolves with the unmasked output. */
  async run(line: string, options: CommandOptions = {}): Promise<string> {
    const args = line
      .split(' ')
      .map((word) => word.replace(/^\$(\w+)$/, (_, name: string) => this.formatMemberId(name)));
    const deadline = Date.now() + RETRY_TIMEOUT_MS;
    for (;;) {
      const output = await this.#execute(args, options.endpoints ?? this.cluster.members.slice(0, 1));
      if (options.retryWhile?.test(output) && Date.now() < deadline) {
        await sleep(200);
        continue;
      }
      this.transcript.push(`$ etcdctl ${this.#mask(line)}\n${this.#mask(output)}`);
      return output;
    }
  }

  /** Makes `name` the leader, so that the output does not depend on elections. */
  async ensureLeader(name: string): Promise<void> {
    const target = this.cluster.members.find((member) => member.name === name)!;
    for (;;) {
      const leader = await this.cluster.leader();
      if (leader === target) return;
      // The transfer fails during an election, so retry.
      await this.cluster
        .admin(leader)
        .moveLeader(this.#ids.get(name)!)
        .catch(() => sleep(100));
    }
  }

  #registerId(id: bigint, name: string): void {
    this.#placeholders.set(id.toString(16), name);
    this.#placeholders.set(id.toString(), name);
  }

  #execute(args: readonly string[], endpoints: readonly Member[]): Promise<string> {
    const env = {
      ...process.env,
      ETCDCTL_API: '3',
      ETCDCTL_ENDPOINTS: endpoints.map(({ endpoint }) => endpoint).join(','),
    };
    return new Promise((resolve) => {
      execFile(this.#etcdctl, args, { env, timeout: COMMAND_TIMEOUT_MS }, (error, stdout, stderr) => {
        resolve(`${stdout}${stderr}\n~ exit ${error === null ? 0 : error.code}`);
      });
    });
  }

  #mask(output: string): string {
    let text = output;
    for (const [value, name] of this.#placeholders) text = text.replaceAll(value, name);
    for (const [pattern, replacement] of masks) text = text.replace(pattern, replacement);
    text = text.replace(/(?<=ETCD_INITIAL_CLUSTER=")[^"]*/g, (members) => members.split(',').sort().join());
    text = text.replace(/("hash":|"Hash" : |<client \w+>(?:, | \| ))(\d+)/g, (_, prefix: string, hash: string) => {
      const placeholder = this.#hashes.get(hash) ?? `<hash ${this.#hashes.size}>`;
      this.#hashes.set(hash, placeholder);
      return prefix + placeholder;
    });
    // Sort the lines because members are ordered by ID, which varies between clusters. Deduplicate log lines because
    // the number of retries varies too.
    const lines = text.split('\n').map((line) => sortJsonArrays(line).trimEnd());
    return lines
      .filter((line, i) => line !== '' && !(line.startsWith('{"level"') && lines.indexOf(line) < i))
      .sort()
      .join('\n');
  }
}

const masks: readonly [RegExp, string][] = [
  [/(<id \w+>(?:, | \| +))[\d.]+(, | \| +)[\d.]+ [kM]?B/g, '$1<version>$2<size>'],
  [
    /((?:true|false)(?:, | \| +)(?:true|false)(?:, | \| +))\d+(, | \| +)\d+(, | \| +)\d+/g,
    '$1<term>$2<index>$3<applied>',
  ],
  [/("(?:raft_term|raftIndex|raftTerm|raftAppliedIndex|dbSize|dbSizeInUse|revision)":)\d+/g, '$1#'],
  [/("(?:Revision|RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse)" : )\d+/g, '$1#'],
  [/("[vV]ersion"(?: : |:))"[^"]*"/g, '$1"<version>"'],
  [/took = [^\s"]+/g, 'took = #'],
  [/"took":"[^"]+"/g, '"took":"#"'],
  [/\{"level":"warn","ts":"[^"]*","caller":"[^"]*"/g, '{"level":"warn"'],
  [/"target":"[^"]*","attempt":\d+/g, '"target":"#","attempt":#'],
  // etcd 3.4 uses a different code for this error than etcd 3.7, which Roster matches.
  [/code = Unavailable(?= desc = etcdserver: rpc not supported for learner)/g, 'code = FailedPrecondition'],
  // IDs of newly added or already removed members, which `refreshMemberIds` has not seen.
  [/\b(?=\w*\d)[0-9a-f]{11,16}\b/g, '<new id>'],
  // Column widths depend on the text that was masked.
  [/[-+]{3,}/g, '---'],
  [/ {2,}/g, ' '],
];

/** Sorts every array in a JSON line. Returns non-JSON lines unchanged. */
function sortJsonArrays(line: string): string {
  if (!/^[[{]/.test(line)) return line;
  const sortDeep = (value: unknown): unknown => {
    if (Array.isArray(value))
      return value.map(sortDeep).sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, sortDeep(inner)]));
  };
  try {
    // Quote the placeholders that replaced numbers, so that the line parses as JSON.
    return JSON.stringify(sortDeep(JSON.parse(line.replace(/(?<=[:[,])(<[^<>]+>|#)(?=[,\]}])/g, '"$1"'))));
  } catch {
    return line;
  }
}

/** Parses the environment variables that `member add` prints. */
function parseEnvironment(output: string): Record<string, string> {
  return Object.fromEntries([...output.matchAll(/^(ETCD_\w+)="(.*)"$/gm)].map((match) => [match[1]!, match[2]!]));
}

/** Starts a cluster, runs all commands, and returns the transcript. */
export async function runMemberSession(kind: ClusterKind, etcdctl: string): Promise<string[]> {
  const cluster = await Cluster.start({ kind, size: 3 });
  try {
    const session = new Session(cluster, etcdctl);
    await session.refreshMemberIds();
    await session.ensureLeader('m0');
    await inspectCluster(session);
    await moveLeadership(session);
    const voter = await addVoter(session);
    const learner = await addLearner(session);
    await removeVoter(session, voter);
    await exerciseUnhealthyCluster(session, learner);
    return session.transcript;
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${cluster.tailLogs()}`, { cause: error });
  } finally {
    await cluster.stop();
  }
}

async function inspectCluster(session: Session): Promise<void> {
  await session.run('put /a 1');
  for (const format of ['simple', 'json', 'fields', 'table']) {
    await session.run(`member list -w ${format}`);
    await session.run(`endpoint status --cluster -w ${format}`);
    await session.run(`endpoint hashkv --cluster -w ${format}`);
  }
  await session.run('endpoint health --cluster');
  await session.run('endpoint health --cluster -w json');
  await session.run('put /a 2');
  await session.run('put /b 3');
  await session.run('compaction 3');
  await session.run('endpoint hashkv --cluster');
  await session.run('endpoint hashkv --cluster --rev 2');
  await session.run('endpoint hashkv --cluster --rev 99');
}

async function moveLeadership(session: Session): Promise<void> {
  const all = { endpoints: session.cluster.members.slice() };
  await session.run('move-leader $m1', all);
  await session.run('move-leader $m0', all);
  await session.run('move-leader $m0');
  await session.run('move-leader 1234567');
  await session.run('move-leader nonsense');
  await session.run('move-leader');
  await session.ensureLeader('m0');
  const follower = session.cluster.members[1]!;
  await session.run('move-leader $m2', { endpoints: [follower] });
}

async function startAddedMember(session: Session, config: Member['config'], output: string): Promise<Member> {
  const env = parseEnvironment(output);
  expect(Object.keys(env).sort()).toEqual([
    'ETCD_INITIAL_ADVERTISE_PEER_URLS',
    'ETCD_INITIAL_CLUSTER',
    'ETCD_INITIAL_CLUSTER_STATE',
    'ETCD_NAME',
  ]);
  const member = new Member(config, { flags: [], env });
  session.cluster.members.push(member);
  member.start();
  return member;
}

async function addVoter(session: Session): Promise<Member> {
  const { cluster } = session;
  const place = await cluster.allocateMember();
  const peerUrl = `http://127.0.0.1:${place.advertisedPeerPort}`;
  session.registerAddresses(new Member(place, { flags: [] }));
  await session.run('member add');
  await session.run('member add m3');
  await session.run('member add m3 --peer-urls=nonsense');
  await session.run(`member add m3 --peer-urls=${cluster.members[0]!.peerUrl}`, { retryWhile: /unhealthy cluster/ });
  const output = await session.run(`member add m3 --peer-urls=${peerUrl}`, { retryWhile: /unhealthy cluster/ });
  await session.refreshMemberIds();
  await session.run('member list');
  const member = await startAddedMember(session, place, output);
  await member.waitUntilHealthy();
  await session.ensureLeader('m0');
  await session.run('endpoint status --cluster', { retryWhile: /Failed to get/ });
  await session.run('endpoint health --cluster');
  await session.run('endpoint hashkv --cluster');
  await session.run('get /b', { endpoints: [member] });
  await session.run(`member update $m3 --peer-urls=${peerUrl},http://localhost:${place.advertisedPeerPort}`);
  await session.run(`member update $m3 --peer-urls=${cluster.members[0]!.peerUrl}`);
  await session.run('member update $m3 --peer-urls=nonsense');
  await session.run('member update $m3');
  await session.run(`member update 1234567 --peer-urls=${peerUrl}`);
  await session.run(`member update nonsense --peer-urls=${peerUrl}`);
  await session.run('member list -w json');
  await session.run(`member update $m3 --peer-urls=${peerUrl} -w json`);
  return member;
}

async function addLearner(session: Session): Promise<Member> {
  const { cluster } = session;
  const place = await cluster.allocateMember();
  const peerUrl = `http://127.0.0.1:${place.advertisedPeerPort}`;
  session.registerAddresses(new Member(place, { flags: [] }));
  const output = await session.run(`member add m4 --learner --peer-urls=${peerUrl}`, {
    retryWhile: /unhealthy cluster/,
  });
  await session.refreshMemberIds();
  await session.run('member promote $m4');
  await session.run('member add m5 --learner --peer-urls=http://127.0.0.1:9', { retryWhile: /unhealthy cluster/ });
  const member = await startAddedMember(session, place, output);
  await session.run('member list', { retryWhile: /unstarted/ });
  await session.run('member list -w json');
  await session.ensureLeader('m0');
  await session.run('endpoint status --cluster');
  await session.run('get /b', { endpoints: [member] });
  await session.run('put /b 4', { endpoints: [member] });
  await session.run('move-leader $m4');
  await session.run('member promote $m4', { retryWhile: /in sync with leader/ });
  await member.waitUntilHealthy();
  await session.run('member promote $m4');
  await session.run('member promote $m0');
  await session.run('member promote 1234567');
  await session.run('member promote nonsense');
  await session.run('member promote');
  await session.run('member list');
  await session.run('endpoint health --cluster');
  await session.run('put /b 5', { endpoints: [member] });
  return member;
}

async function removeVoter(session: Session, voter: Member): Promise<void> {
  await session.run('member remove $m3', { retryWhile: /unhealthy cluster/ });
  const code = await voter.exited;
  session.transcript.push(`${voter.name} ends by itself, ${code === null ? 'by a signal' : 'with an exit code'}`);
  await session.run('member remove $m3');
  await session.run('member remove nonsense');
  await session.run('member remove');
  await session.run('member list');
  await session.run('endpoint health --cluster');
}

/**
 * Kills and removes one of four members, then kills one of the remaining three. Changes that would put quorum at risk
 * must fail.
 */
async function exerciseUnhealthyCluster(session: Session, victim: Member): Promise<void> {
  await victim.kill();
  await session.run('endpoint health --cluster');
  await session.run('endpoint status --cluster');
  await session.run('endpoint hashkv --cluster');
  await session.run('member remove $m4 -w json');
  await session.run('member list -w fields');
  await session.cluster.members[2]!.kill();
  // Until the other members detect the failure, they reject this change for a different reason.
  const usedPeerUrl = session.cluster.members[0]!.peerUrl;
  await session.run(`member add m6 --peer-urls=${usedPeerUrl}`, { retryWhile: /already exists/ });
  await session.run('member add m6 --peer-urls=http://127.0.0.1:9');
  await session.run('member remove $m1');
  await session.run('member list');
  await session.run('endpoint health');
  await session.run('put /a 6');
}
