/**
 * Runs `etcdctl` (v3 API) commands against a store and returns a transcript. `$NAME` expands to a value captured from
 * an earlier command's output. The transcript masks everything that may differ between two servers: IDs, terms, sizes,
 * versions, times and addresses.
 */
import { spawn } from 'node:child_process';

export interface Step {
  /** etcdctl arguments. */
  args: string[];
  stdin?: string;
  /** Saves the pattern's first capture group from the output under `name`. */
  capture?: { name: string; pattern: RegExp };
  /** Interrupts a long-running command once its output contains this string. */
  until?: string;
  /**
   * Steps to run concurrently once this command's output contains `after`, which shows that it has printed the
   * historical events.
   */
  during?: Step[];
  after?: string;
}

/** Builds a step from a command line. */
export const cmd = (line: string, options: Omit<Step, 'args'> = {}): Step => ({ args: splitWords(line), ...options });

/** Splits on spaces, except inside single quotes. */
function splitWords(line: string): string[] {
  return [...line.matchAll(/'([^']*)'|(\S+)/g)].map((match) => match[1] ?? match[2]!);
}

const grant = (name: string, ttl: number) =>
  cmd(`lease grant ${ttl}`, { capture: { name, pattern: /lease ([0-9a-f]{16})/ } });

export const script: Step[] = [
  // put
  cmd('put /app/host localhost'),
  cmd('put /app/port 8080'),
  cmd('put /app/port 8081 --prev-kv'),
  cmd('put /app/empty', { stdin: '' }),
  cmd('put /app/stdin', { stdin: 'from standard input' }),
  cmd('put --ignore-value /app/port'),
  cmd('put --ignore-value /app/missing'),
  cmd('put --ignore-lease /app/missing x'),
  cmd('put --lease=0123 /app/port x'),
  cmd("put '' x"),
  cmd("put /bin/\u00e9\u4e2d 'text beyond ascii'"),
  cmd('put /app/port 8082 -w json'),
  cmd('put /app/port 8083 --prev-kv -w json'),
  cmd('put /app/port 8084 --prev-kv -w fields'),
  // get
  cmd('get /app/port'),
  cmd('get /app/port -w json'),
  cmd('get /app/port -w fields'),
  cmd('get /app/missing'),
  cmd('get /app/missing -w json'),
  cmd('get /app/ --prefix'),
  cmd('get /app/ --prefix --keys-only'),
  cmd('get /app/ --prefix --keys-only -w json'),
  cmd('get /app/ --prefix --limit=2'),
  cmd('get /app/ --prefix --limit=2 -w json'),
  cmd('get /app/ --prefix --order=DESCEND'),
  cmd('get /app/ --prefix --sort-by=MODIFY'),
  cmd('get /app/ --prefix --sort-by=MODIFY --order=DESCEND'),
  cmd('get /app/ --prefix --sort-by=CREATE --order=ASCEND --limit=3'),
  cmd('get /app/ --prefix --sort-by=VERSION --order=DESCEND --limit=1'),
  cmd('get /app/ --prefix --sort-by=VALUE --order=ASCEND'),
  cmd('get /app/ --prefix --sort-by=KEY --order=DESCEND --print-value-only'),
  cmd('get /app/host /app/port'),
  cmd('get /app/host /app/stdin'),
  cmd('get --from-key /app/port'),
  cmd('get /app/port --rev=3'),
  cmd('get /app/port --rev=4 -w fields'),
  cmd('get /app/port --rev=10000'),
  cmd('get /app/port --consistency=s'),
  cmd("get '' --prefix --keys-only"),
  cmd("get '' --from-key --hex"),
  cmd('get /app/port --print-value-only --hex'),
  cmd("get ''"),
  cmd('get /app/ --prefix --order=WRONG'),
  // del
  cmd('put /del/1 a'),
  cmd('put /del/2 b'),
  cmd('put /del/3 c'),
  cmd('put /del/4 d'),
  cmd('del /del/none'),
  cmd('del /del/1'),
  cmd('del /del/2 --prev-kv'),
  cmd('del /del/ --prefix --prev-kv -w json'),
  cmd('del /del/ --prefix -w fields'),
  cmd('put zzz/1 1'),
  cmd('put zzz/2 2'),
  cmd('del --from-key zzz/1'),
  cmd("del ''"),
  // txn
  cmd('txn', {
    stdin: 'value("/app/host") = "localhost"\n\nput /txn/a 1\nget /txn/a\ndel /app/empty\n\nget /app/port\n\n',
  }),
  cmd('txn', { stdin: 'value("/app/host") = "elsewhere"\n\nput /txn/a 2\n\nget /txn/a\nget /app/ /app/q\n\n' }),
  cmd('txn', {
    stdin: 'version("/txn/a") > "0"\nmod("/txn/a") < "1000"\ncreate("/txn/none") = "0"\n\nput /txn/b x\n\n\n',
  }),
  cmd('txn -w json', { stdin: 'version("/txn/a") = "1"\n\nput /txn/c y\ndel /txn/b --prev-kv\n\nput /txn/d z\n\n' }),
  cmd('txn -w fields', { stdin: 'mod("/txn/a") > "0"\n\nget /txn/a\nput /txn/a 3\n\n\n' }),
  cmd('txn', { stdin: '\n\nput /txn/same 1\nput /txn/same 2\n\n\n' }),
  cmd('txn', { stdin: '\n\nput /txn/same 1\ndel /txn/ /txn0\n\n\n' }),
  cmd('txn', { stdin: '\n\nput /txn/l x --lease=123\n\n\n' }),
  cmd('txn', { stdin: '\n\n\n\n' }),
  // watch: historical events, new events, --interactive, and running a command per event
  cmd('watch --rev=2 /app/port', {
    after: '8084',
    until: 'sentinel-1',
    during: [cmd('put /app/port sentinel-1')],
  }),
  cmd('watch --rev=2 --prefix /app/ --prev-kv', {
    after: 'sentinel-1',
    until: 'sentinel-2',
    during: [cmd('put /app/zend sentinel-2')],
  }),
  cmd('watch --rev=2 /app/a /app/p -w json', {
    after: 'bG9jYWxob3N0',
    until: 'c2VudGluZWwtMw==',
    during: [cmd('put /app/o sentinel-3')],
  }),
  cmd('watch --rev=5 --prefix / -w fields', {
    after: 'sentinel-3',
    until: 'sentinel-4',
    during: [cmd('put /zend sentinel-4')],
  }),
  cmd("watch --rev=2 /app/port -- sh -c 'echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE'", {
    after: '"PUT" "/app/port" "sentinel-1"',
    until: '"PUT" "/app/port" "sentinel-5"',
    during: [cmd('put /app/port sentinel-5')],
  }),
  cmd('watch --interactive', {
    stdin: 'watch --rev=2 /app/host\nwatch --rev=2 /i/z\n',
    after: 'localhost',
    until: 'sentinel-6',
    during: [cmd('put /i/z sentinel-6')],
  }),
  // lease
  grant('L1', 600),
  cmd('put --lease=$L1 /leased/a 1'),
  cmd('put --lease=$L1 /leased/b 2'),
  cmd('get /leased/a -w json'),
  cmd('get /leased/a -w fields'),
  cmd('put --ignore-lease /leased/a 3'),
  cmd('get /leased/a -w fields'),
  cmd('lease list'),
  cmd('lease list -w json'),
  cmd('put /leased/b unleased'),
  cmd('lease timetolive $L1 --keys'),
  cmd('lease timetolive $L1 -w json'),
  cmd('lease timetolive $L1 -w fields'),
  cmd('lease keep-alive --once $L1'),
  cmd('lease keep-alive --once $L1 -w json'),
  cmd('lease revoke $L1'),
  cmd('lease revoke $L1'),
  cmd('lease timetolive $L1'),
  cmd('lease timetolive $L1 -w json'),
  cmd('lease keep-alive --once $L1'),
  cmd('get /leased/ --prefix -w fields'),
  cmd('lease grant 0 -w fields'),
  cmd('lease grant 10000000000'),
  cmd('lease grant 60 -w json'),
  // locks and elections
  cmd("lock /locks/one -- echo 'held'"),
  cmd('elect /elections/one candidate', { until: 'candidate' }),
  // compaction
  cmd('compaction 10'),
  cmd('compaction 10'),
  cmd('compaction 100000'),
  cmd('get /app/port --rev=9'),
  cmd('get /app/port --rev=10 -w fields'),
  cmd('watch --rev=3 /app/port'),
  cmd('compaction --physical 30'),
  cmd('compaction 31 -w json'),
  // cluster
  cmd('endpoint health'),
  cmd('endpoint health -w json'),
  cmd('endpoint status'),
  cmd('endpoint status -w json'),
  cmd('endpoint status -w table'),
  cmd('endpoint status -w fields'),
  cmd('member list'),
  cmd('member list -w json'),
  cmd('member list -w table'),
  cmd('member list -w fields'),
  cmd('alarm list'),
];

export interface Output {
  code: number | null;
  stdout: string;
  stderr: string;
}

/** Runs one command, either as a child process or with in-process rosterctl. */
export type CommandRunner = (
  endpoint: string,
  args: string[],
  step: Step,
  onStarted: () => Promise<void>,
) => Promise<Output>;

/** Per-command timeout. If the server does not respond, the output is empty and the test fails. */
const COMMAND_TIMEOUT_MS = 10_000;

/** Runs the steps. The transcript has one block of text for each command. */
export async function runScript(
  etcdctl: string | CommandRunner,
  endpoint: string,
  steps: readonly Step[] = script,
): Promise<string[]> {
  const values = new Map<string, string>();
  const transcript: string[] = [];
  const run = typeof etcdctl === 'string' ? createRunner(etcdctl) : etcdctl;
  for (const step of steps) await runStep(run, endpoint, step, values, transcript);
  return transcript;
}

async function runStep(
  run: CommandRunner,
  endpoint: string,
  step: Step,
  values: Map<string, string>,
  transcript: string[],
): Promise<void> {
  const args = step.args.map((arg) => arg.replace(/\$(L\d)/g, (_, name: string) => values.get(name) ?? ''));
  const output = await run(endpoint, args, step, async () => {
    for (const inner of step.during ?? []) await runStep(run, endpoint, inner, values, transcript);
  });
  const found = step.capture?.pattern.exec(output.stdout)?.[1];
  if (step.capture !== undefined && found !== undefined) values.set(step.capture.name, found);
  // The exit code depends on when the signal arrives.
  const code = step.until === undefined ? `exit ${output.code}` : 'interrupted';
  transcript.push(mask(`$ etcdctl ${step.args.join(' ')}\n${output.stdout}${output.stderr}${code}`, endpoint, values));
}

const createRunner =
  (etcdctl: string): CommandRunner =>
  (endpoint, args, step, onStarted) =>
    runProcess(etcdctl, endpoint, args, step, onStarted);

function runProcess(
  etcdctl: string,
  endpoint: string,
  args: string[],
  step: Step,
  onStarted: () => Promise<void>,
): Promise<Output> {
  return new Promise((resolve, reject) => {
    const child = spawn(etcdctl, args, {
      env: { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoint },
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    const output: Output = { code: null, stdout: '', stderr: '' };
    const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS);
    let started = false;
    let inner: Promise<void> | undefined;
    const checkOutput = () => {
      const text = output.stdout + output.stderr;
      if (!started && (step.after === undefined || text.includes(step.after))) {
        started = true;
        inner = onStarted();
        inner.catch(reject);
      }
      if (step.until !== undefined && text.includes(step.until)) child.kill('SIGINT');
    };
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output.stdout += chunk;
      checkOutput();
    });
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      output.stderr += chunk;
      checkOutput();
    });
    child.once('error', reject);
    child.once('close', (code) => {
      clearTimeout(timer);
      // Commands that ran concurrently precede this one in the transcript.
      void Promise.resolve(inner).then(() => resolve({ ...output, code }));
    });
    // `watch -i` exits on EOF, so keep its stdin open.
    child.stdin.on('error', () => {});
    if (step.stdin !== undefined) child.stdin.write(step.stdin);
    if (!step.args.includes('--interactive')) child.stdin.end();
    checkOutput();
  });
}

const masks: readonly [RegExp, string][] = [
  // IDs, terms and indexes
  [
    /("(?:cluster_id|member_id|raft_term|ID|raftIndex|raftTerm|raftAppliedIndex|leader|dbSize|dbSizeInUse)":)\d+/g,
    '$1#',
  ],
  [
    /("(?:ClusterID|MemberID|Revision|RaftTerm|ID|Leader|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse)" : )(?!\d{1,4}$)\d+/gm,
    '$1#',
  ],
  [/("(?:RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse)" : )\d+/g, '$1#'],
  [/("Version" : )"[^"]*"/g, '$1"#"'],
  [/("version":)"[^"]*"/g, '$1"#"'],
  [/("[lL]ease" : |"lease":|"id":)(?!0\b)-?\d+/g, '$1#'],
  [/\b[0-9a-f]{11,16}\b/g, '<id>'],
  // The remaining time depends on how fast the commands run.
  [/(remaining\(|"ttl":|"TTL" : )5[89]\d(?!\d)/g, '$1#'],
  [/took = [^\s"]+/g, 'took = #'],
  [/"took":"[^"]+"/g, '"took":"#"'],
  [/http:\/\/(?:127\.0\.0\.1|localhost):\d+/g, '<url>'],
  // The Go client's log lines include a timestamp and a source location.
  [/\{"level":"warn","ts":"[^"]*","caller":"[^"]*"/g, '{"level":"warn"'],
  [/"target":"[^"]*"/g, '"target":"#"'],
  // Status table: version, size, term and index
  [/(<endpoint>(?: \||,) <id>(?: \||,)\s+)[\d.]+((?: \||,)\s+)[\d.]+ [kM]?B/g, '$1#$2#'],
  [/((?:true|false)(?: \||,)\s+(?:true|false)(?: \||,)\s+)\d+((?: \||,)\s+)\d+((?: \||,)\s+)\d+/g, '$1#$2#$3#'],
];

function mask(text: string, endpoint: string, values: ReadonlyMap<string, string>): string {
  let masked = text.replaceAll(endpoint, '<endpoint>');
  for (const [name, value] of values) masked = masked.replaceAll(value, `<${name}>`);
  for (const [pattern, replacement] of masks) masked = masked.replace(pattern, replacement);
  // Column widths depend on the text that was masked.
  return masked.replace(/[-+]{3,}/g, '---').replace(/ {2,}/g, ' ');
}
