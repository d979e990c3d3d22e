import { spawn } from 'node:child_process';
import { PassThrough, Writable } from 'node:stream';
import { run } from '../../ctl/cli/run.ts';
import type { CommandRunner } from '../e2e/etcdctl-script.ts';

export interface Outcome {
  code: number;
  stdout: string;
  stderr: string;
}

class OutputCollector extends Writable {
  readonly chunks: Buffer[] = [];
  readonly #onText: ((text: string) => void) | undefined;

  constructor(onText?: (text: string) => void) {
    super();
    this.#onText = onText;
  }

  get text(): string {
    return Buffer.concat(this.chunks).toString();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.chunks.push(chunk);
    this.#onText?.(this.text);
    done();
  }
}

export interface RunOptions {
  stdin?: string;
  /**
   * Makes stdin a terminal. Called with each prompt on stderr (text that ends in `] `), and returns the input to type.
   */
  answer?: (question: string) => Promise<string>;
  /** Makes standard output a terminal. */
  isTerminal?: boolean;
  /** The width of standard output. */
  columns?: number;
  /** Keeps stdin open after `stdin` has been written. */
  keepStdinOpen?: boolean;
  /** Text written to stdin every 100 ms until the command exits. */
  repeatedInput?: string;
  env?: Record<string, string>;
  signal?: AbortSignal;
  /** Called after each write with all of stdout so far. */
  onStdout?: (text: string) => void;
  onStderr?: (text: string) => void;
}

/** Runs rosterctl in-process. */
export async function rosterctl(args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const stdout = new OutputCollector(options.onStdout);
  if (options.isTerminal === true) Object.assign(stdout, { isTTY: true });
  Object.assign(stdout, { columns: options.columns });
  const stdin = new PassThrough();
  const stderr = new OutputCollector((text) => {
    options.onStderr?.(text);
    const { answer } = options;
    if (answer !== undefined && text.endsWith('] ')) void answer(text).then((typed) => stdin.write(typed));
  });
  if (options.answer !== undefined) Object.assign(stdin, { isTTY: true });
  stdin.write(options.stdin ?? '');
  if (options.keepStdinOpen !== true && options.answer === undefined) stdin.end();
  const typing = setInterval(() => {
    if (options.repeatedInput !== undefined) stdin.write(options.repeatedInput);
  }, 100);
  const code = await run(args, {
    stdin,
    stdout,
    stderr,
    env: { PATH: process.env.PATH ?? '', ...options.env },
    signal: options.signal ?? new AbortController().signal,
  });
  clearInterval(typing);
  stdin.destroy();
  return { code, stdout: stdout.text, stderr: stderr.text };
}

/** Runs the steps of test/e2e/etcdctl-script.ts with rosterctl. */
export const rosterctlRunner: CommandRunner = async (endpoint, args, step, whenStarted) => {
  const interrupt = new AbortController();
  const texts = { stdout: '', stderr: '' };
  let concurrentSteps: Promise<void> | undefined;
  const checkOutput = () => {
    const text = texts.stdout + texts.stderr;
    if (concurrentSteps === undefined && (step.after === undefined || text.includes(step.after)))
      concurrentSteps = whenStarted();
    if (step.until !== undefined && text.includes(step.until)) interrupt.abort();
  };
  checkOutput();
  const outcome = await rosterctl(args, {
    keepStdinOpen: args.includes('--interactive'),
    env: { ETCDCTL_ENDPOINTS: endpoint },
    signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
    ...(step.stdin !== undefined && { stdin: step.stdin }),
    onStdout: (text) => {
      texts.stdout = text;
      checkOutput();
    },
    onStderr: (text) => {
      texts.stderr = text;
      checkOutput();
    },
  });
  await concurrentSteps;
  return outcome;
};

/** On a busy host, a request with a password can exceed the default of two seconds. */
const V2_TIMEOUT_FLAGS = ['--timeout', '15s', '--total-timeout', '15s'];

/** Runs steps with Debian's etcdctl in v2 mode. */
export const etcdctlV2Runner =
  (binary: string): CommandRunner =>
  (endpoint, args, step, whenStarted) =>
    new Promise((resolve, reject) => {
      const env = { PATH: process.env.PATH, ETCDCTL_API: '2', ETCDCTL_ENDPOINTS: `http://${endpoint}` };
      const child = spawn(binary, [...V2_TIMEOUT_FLAGS, ...args], { env, stdio: ['pipe', 'pipe', 'pipe'] });
      const timer = setTimeout(() => child.kill('SIGKILL'), 20_000);
      const output = { code: null as number | null, stdout: '', stderr: '' };
      let concurrentSteps: Promise<void> | undefined;
      const begin = () => {
        concurrentSteps = whenStarted();
      };
      const checkOutput = () => {
        if (step.until !== undefined && output.stdout.includes(step.until)) child.kill('SIGINT');
      };
      child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
        output.stdout += chunk;
        checkOutput();
      });
      child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
        output.stderr += chunk;
      });
      child.once('error', reject);
      child.once('close', (code) => {
        clearTimeout(timer);
        void Promise.resolve(concurrentSteps).then(() => resolve({ ...output, code }), reject);
      });
      // Ignore write errors, because a command that does not read stdin may already have exited.
      child.stdin.on('error', () => {}).end(step.stdin ?? '');
      if (step.during !== undefined) void waitForV2Watcher(endpoint).then(begin, reject);
    });

/** Runs steps with rosterctl in v2 mode. */
export const rosterctlV2Runner: CommandRunner = async (endpoint, args, step, whenStarted) => {
  const interrupt = new AbortController();
  let concurrentSteps: Promise<void> | undefined;
  const begin = () => {
    concurrentSteps = whenStarted();
  };
  if (step.during !== undefined) void waitForV2Watcher(endpoint).then(begin);
  const outcome = await rosterctl([...V2_TIMEOUT_FLAGS, ...args], {
    stdin: step.stdin ?? '',
    env: { ETCDCTL_API: '2', ETCDCTL_ENDPOINTS: `http://${endpoint}` },
    signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
    onStdout: (text) => {
      if (step.until !== undefined && text.includes(step.until)) interrupt.abort();
    },
  });
  await concurrentSteps;
  return outcome;
};

/** Waits until the server has registered a v2 watch. */
async function waitForV2Watcher(endpoint: string): Promise<void> {
  for (;;) {
    const { watchers } = (await (await fetch(`http://${endpoint}/v2/stats/store`)).json()) as { watchers: number };
    if (watchers > 0) return;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
