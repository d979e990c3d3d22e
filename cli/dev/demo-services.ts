/** The demo services of `roster dev`: child processes that can be stopped and restarted on the same port. */
import { type ChildProcess, spawn } from 'node:child_process';
import { resolveRosterCommand } from '../../server/config/package-files.ts';
import type { DemoMessage } from './demo-service.ts';

export interface DemoService {
  readonly name: string;
  readonly port: number;
  readonly tag: string;
  /** Undefined while the service is stopped. */
  readonly pid: number | undefined;
}

export interface DemoEvents {
  /** Called when a service exits for any reason. */
  onExit(name: string): void;
  /** Called when a configuration change gives a service a new greeting. */
  onGreeting(name: string, greeting: string | undefined): void;
}

export class DemoServices {
  readonly #services = new Map<string, { port: number; child: ChildProcess | undefined }>();
  readonly #tags: Readonly<Record<string, string>>;
  readonly #store: string;
  readonly #events: DemoEvents;
  #closing = false;

  /** `tags` maps each service to its tag. `store` is the URL of the store that holds their configuration. */
  constructor(tags: Readonly<Record<string, string>>, store: string, events: DemoEvents) {
    this.#tags = tags;
    this.#store = store;
    this.#events = events;
  }

  list(): DemoService[] {
    return [...this.#services].map(([name, { port, child }]) => ({
      name,
      port,
      tag: this.#tags[name]!,
      pid: child?.pid,
    }));
  }

  /** Starts a service, reusing its previous port if it has one. Resolves once the service is listening. */
  async start(name: string): Promise<void> {
    const previous = this.#services.get(name);
    if (previous?.child !== undefined) return;
    const [program, ...args] = resolveRosterCommand();
    const child = spawn(program, [...args, 'demo-service'], {
      env: { ...process.env, DEMO_NAME: name, DEMO_PORT: String(previous?.port ?? 0), DEMO_STORE: this.#store },
      // stdin stays with `roster dev`, which reads keypresses.
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    child.once('exit', () => {
      const service = this.#services.get(name);
      if (service?.child === child) service.child = undefined;
      if (!this.#closing) this.#events.onExit(name);
    });
    const port = await new Promise<number>((resolve, reject) => {
      child.on('message', (message: DemoMessage) => {
        if ('port' in message) resolve(message.port);
        else this.#events.onGreeting(name, message.greeting);
      });
      child.once('exit', () => reject(new Error(`demo service ${name} failed to start`)));
      child.on('error', (error) => reject(new Error(`demo service ${name}: ${error.message}`)));
    });
    this.#services.set(name, { port, child });
  }

  stop(name: string): void {
    this.#services.get(name)?.child?.kill('SIGTERM');
  }

  async close(): Promise<void> {
    this.#closing = true;
    const running = [...this.#services.values()].flatMap(({ child }) => (child === undefined ? [] : [child]));
    await Promise.all(
      running.map((child) => {
        const exited = new Promise((resolve) => child.once('exit', resolve));
        child.kill('SIGKILL');
        return exited;
      }),
    );
  }
}
