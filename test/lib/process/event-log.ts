/** Reads the event log that server.cjs writes. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sendSignal } from '../../../lib/process/process-group.ts';
import { readProcess } from '../../../lib/process/process-table.ts';
import { eventually } from '../../registrator/wait.ts';

const SERVER = fileURLToPath(new URL('server.cjs', import.meta.url));

export class EventLog {
  readonly path: string;

  constructor(directory: string) {
    this.path = join(directory, 'events');
  }

  /** Returns the command line that runs the server. */
  buildServerCommand(mode = 'plain'): string[] {
    return [process.execPath, SERVER, this.path, mode];
  }

  get events(): string[] {
    return this.#lines.map((line) => line.slice(line.indexOf(' ') + 1)).filter((event) => event !== 'fork');
  }

  /** PIDs of the servers and their children that are still running. */
  get running(): number[] {
    const pids = new Set(this.#lines.map((line) => Number.parseInt(line, 10)));
    return [...pids].filter((pid) => readProcess(pid)?.isZombie === false);
  }

  waitFor(event: string, count = 1): Promise<unknown> {
    return eventually(
      `${count} of ${event}`,
      () => this.events.filter((recorded) => recorded === event).length >= count,
    );
  }

  killAll(): void {
    for (const pid of this.running) sendSignal(pid, 'SIGKILL');
  }

  get #lines(): string[] {
    return existsSync(this.path) ? readFileSync(this.path, 'utf8').split('\n').filter(Boolean) : [];
  }
}
