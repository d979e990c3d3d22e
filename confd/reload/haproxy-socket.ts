/**
 * Changes the servers of a running HAProxy through its runtime socket (`stats socket PATH level admin`). Throws if
 * HAProxy rejects a change; the caller then reloads HAProxy instead.
 */
import { connect, type Socket } from 'node:net';
import { type ServerChange, withoutWeight } from './haproxy-config.ts';

const ANSWER_TIMEOUT_MS = 5_000;
/** Limit on one response. */
const ANSWER_CHARS_MAX = 65_536;
/** In its interactive mode, HAProxy ends each response with a prompt. */
const PROMPT = '\n> ';

/** A connection in interactive mode, which takes any number of commands. */
class Session {
  readonly path: string;
  readonly #socket: Socket;
  readonly #waiting: ((answer: string) => void)[] = [];
  #text = '';
  #failed: (error: Error) => void = () => {};
  /** Rejects when the connection fails. */
  readonly #failure: Promise<never>;

  constructor(path: string) {
    this.path = path;
    this.#failure = new Promise((_resolve, reject) => {
      this.#failed = reject;
    });
    this.#failure.catch(() => {});
    this.#socket = connect(path);
    this.#socket.setEncoding('utf8');
    this.#socket.setTimeout(ANSWER_TIMEOUT_MS, () => {
      this.#fail(`no response within ${ANSWER_TIMEOUT_MS / 1_000} s`);
    });
    this.#socket.on('data', (chunk: string) => this.#receive(chunk));
    this.#socket.on('error', this.#failed);
    this.#socket.on('close', () => this.#fail('HAProxy closed the connection'));
  }

  /** Sends all commands at once and returns their responses, which are empty for most successful commands. */
  async run(commands: readonly string[]): Promise<string[]> {
    const answers = commands.map(() => new Promise<string>((resolve) => void this.#waiting.push(resolve)));
    this.#socket.write(commands.map((command) => `${command}\n`).join(''));
    return Promise.race([Promise.all(answers), this.#failure]);
  }

  close(): void {
    this.#socket.destroy();
  }

  #fail(reason: string): void {
    this.#failed(new Error(`${this.path}: ${reason}`));
    this.#socket.destroy();
  }

  #receive(chunk: string): void {
    const answers = (this.#text + chunk).split(PROMPT);
    this.#text = answers.pop()!;
    for (const answer of answers) this.#waiting.shift()?.(answer.trim());
    if (this.#text.length > ANSWER_CHARS_MAX) this.#fail('the response is too large');
  }
}

type Change<Kind extends ServerChange['kind']> = ServerChange & { readonly kind: Kind };

/** A command, and what its response must match. */
interface Step {
  readonly command: string;
  readonly wanted: RegExp;
}

const NOTHING = /^$/;

/** Limit on the servers in {@link draining}. */
const DRAINING_MAX = 10_000;
/**
 * Parameters of servers that were removed but still had connections, by socket and server. HAProxy cannot change them, so
 * a server that returns with others needs a reload.
 */
const draining = new Map<string, string>();

function noteDraining(server: string, parameters: readonly string[]): void {
  draining.delete(server);
  draining.set(server, withoutWeight(parameters).rest);
  if (draining.size > DRAINING_MAX) draining.delete(draining.keys().next().value!);
}

function moveStep(server: string, address: string): Step {
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '');
  const command = `set server ${server} addr ${host} port ${address.slice(colon + 1)}`;
  return { command, wanted: /changed from|no need to change|nothing changed/ };
}

function weightStep(server: string, weight: string): Step {
  return { command: `set server ${server} weight ${weight}`, wanted: NOTHING };
}

function startSteps(server: string, parameters: readonly string[]): Step[] {
  const ready = { command: `set server ${server} state ready`, wanted: NOTHING };
  return parameters.includes('check') ? [{ command: `enable health ${server}`, wanted: NOTHING }, ready] : [ready];
}

async function runSteps(session: Session, steps: readonly Step[]): Promise<string[]> {
  const answers = await session.run(steps.map(({ command }) => command));
  for (const [index, { command, wanted }] of steps.entries()) {
    if (!wanted.test(answers[index]!)) throw new Error(`${command}: ${answers[index]}`);
  }
  return answers;
}

/**
 * Stops new connections to servers and deletes them. One with open connections cannot be deleted: it stays in
 * maintenance until HAProxy is reloaded or the server is added again.
 */
async function removeServers(session: Session, changes: readonly Change<'remove'>[]): Promise<void> {
  const answers = await runSteps(
    session,
    changes.flatMap(({ server }) => [
      { command: `set server ${server} state maint`, wanted: /^$|no such server/i },
      { command: `del server ${server}`, wanted: /deleted|no such server|connection|cannot/i },
    ]),
  );
  for (const [index, { server, parameters }] of changes.entries()) {
    const isGone = /deleted|no such server/i.test(answers[index * 2 + 1]!);
    if (!isGone) noteDraining(`${session.path} ${server}`, parameters);
  }
}

/** Adds servers. One that was removed before may still exist under its name, if it had open connections. */
async function addServers(session: Session, changes: readonly Change<'add'>[]): Promise<void> {
  const add = ({ server, address, parameters }: Change<'add'>) =>
    `add server ${server} ${[address, ...parameters].join(' ')}`;
  const answers = await session.run(changes.flatMap((change) => [`del server ${change.server}`, add(change)]));
  const steps = changes.flatMap((change, index): Step[] => {
    const answer = answers[index * 2 + 1]!;
    const start = startSteps(change.server, change.parameters);
    if (/already exists/i.test(answer)) {
      const { weight, rest } = withoutWeight(change.parameters);
      if (draining.get(`${session.path} ${change.server}`) !== rest) {
        throw new Error(
          `${change.server}: cannot re-add the server with different parameters while it still has connections`,
        );
      }
      return [moveStep(change.server, change.address), weightStep(change.server, weight), ...start];
    }
    if (/New server registered/.test(answer)) return start;
    throw new Error(`${add(change)}: ${answer}`);
  });
  await runSteps(session, steps);
}

/**
 * Applies all changes to the HAProxy at `socketPath`; rejects if HAProxy rejects one of them. Adds servers before
 * removing any, so that a backend is never empty.
 */
export async function changeServers(socketPath: string, changes: readonly ServerChange[]): Promise<void> {
  if (changes.length === 0) return;
  const session = new Session(socketPath);
  try {
    await session.run(['prompt']);
    await addServers(
      session,
      changes.filter((change) => change.kind === 'add'),
    );
    await runSteps(
      session,
      changes.flatMap((change): Step[] => {
        if (change.kind === 'move') return [moveStep(change.server, change.address)];
        return change.kind === 'weigh' ? [weightStep(change.server, change.weight)] : [];
      }),
    );
    await removeServers(
      session,
      changes.filter((change) => change.kind === 'remove'),
    );
  } finally {
    session.close();
  }
}
