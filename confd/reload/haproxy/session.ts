/** A connection to HAProxy's runtime socket (`stats socket PATH level admin`). */
import { connect, type Socket } from 'node:net';

const RESPONSE_TIMEOUT_MS = 5_000;
/** Maximum response length. The longest response has one line per server in a backend. */
const RESPONSE_CHARS_MAX = 4 * 1024 * 1024;
/** In interactive mode, HAProxy ends each response with a prompt. */
const PROMPT = '\n> ';

export class HaproxySession {
  readonly #path: string;
  readonly #responseCharsMax: number;
  readonly #socket: Socket;
  readonly #responseCallbacks: ((response: string) => void)[] = [];
  #buffer = '';
  #tail = '';
  #rejectPending: (error: Error) => void = () => {};
  /** Rejects when the connection fails. */
  readonly #failure: Promise<never>;

  constructor(path: string, responseCharsMax = RESPONSE_CHARS_MAX) {
    this.#responseCharsMax = responseCharsMax;
    this.#path = path;
    this.#failure = new Promise((_resolve, reject) => {
      this.#rejectPending = reject;
    });
    this.#failure.catch(() => {});
    this.#socket = connect(path);
    this.#socket.setEncoding('utf8');
    this.#socket.setTimeout(RESPONSE_TIMEOUT_MS, () => {
      this.#fail(`no response within ${RESPONSE_TIMEOUT_MS / 1_000} s`);
    });
    this.#socket.on('data', (chunk: string) => this.#receive(chunk));
    this.#socket.on('error', this.#rejectPending);
    this.#socket.on('close', () => this.#fail('HAProxy closed the connection'));
  }

  /** Enters interactive mode, which accepts any number of commands. */
  async open(): Promise<void> {
    await this.run(['prompt']);
  }

  /** Pipelines the commands and returns their responses, which are empty for most successful commands. */
  async run(commands: readonly string[]): Promise<string[]> {
    const responses = commands.map(() => new Promise<string>((resolve) => void this.#responseCallbacks.push(resolve)));
    this.#socket.write(commands.map((command) => `${command}\n`).join(''));
    return Promise.race([Promise.all(responses), this.#failure]);
  }

  /** Returns the rows of a `show servers` command, keyed by column name because the columns vary by version. */
  async readTable(command: string): Promise<Record<string, string | undefined>[]> {
    const [response = ''] = await this.run([command]);
    const start = response.search(/^# /m);
    if (start < 0) throw new Error(`${command}: ${response}`);
    const [header = [], ...rows] = response
      .slice(start + 2)
      .split('\n')
      .map((line) => line.split(' '));
    return rows.map((row) => Object.fromEntries(header.map((name, column) => [name, row[column]])));
  }

  close(): void {
    this.#socket.destroy();
  }

  #fail(reason: string): void {
    this.#rejectPending(new Error(`${this.#path}: ${reason}`));
    this.#socket.destroy();
  }

  #receive(chunk: string): void {
    // Searching the whole buffer for each chunk would take quadratic time.
    const hasPrompt = (this.#tail + chunk).includes(PROMPT);
    this.#tail = (this.#tail + chunk).slice(1 - PROMPT.length);
    const responses = hasPrompt ? (this.#buffer + chunk).split(PROMPT) : [this.#buffer + chunk];
    this.#buffer = responses.pop()!;
    for (const response of responses) this.#responseCallbacks.shift()?.(response.trim());
    if (this.#buffer.length > this.#responseCharsMax) this.#fail('the response is too large');
  }
}

/** A command and the pattern that its response must match. */
export interface Step {
  readonly command: string;
  readonly wanted: RegExp;
}

export const buildSilentStep = (command: string): Step => ({ command, wanted: /^$/ });

export async function runSteps(session: HaproxySession, steps: readonly Step[]): Promise<string[]> {
  const responses = await session.run(steps.map(({ command }) => command));
  for (const [index, { command, wanted }] of steps.entries()) {
    if (!wanted.test(responses[index]!)) throw new Error(`${command}: ${responses[index]}`);
  }
  return responses;
}
