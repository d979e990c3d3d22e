/** The timeline of a run. Its digest shows whether two runs were identical. */
import { createHash } from 'node:crypto';
import type { Logger } from '../../../lib/log/log.ts';
import { nowMs } from './platform/scheduler.ts';

export const formatTime = (ms: number): string => `${(ms / 1_000).toFixed(3)} s`;

export class Journal {
  readonly lines: string[] = [];

  note(actor: string, text: string): void {
    this.lines.push(`${formatTime(nowMs()).padStart(10)}  ${actor.padEnd(9)} ${text}`);
  }

  createLogger(actor: string): Logger {
    const write = (fields: object, message: string) => this.note(actor, `log: ${message} ${JSON.stringify(fields)}`);
    return { debug() {}, info: write, warn: write, error: write };
  }

  get digest(): string {
    return createHash('sha256').update(this.lines.join('\n')).digest('hex').slice(0, 16);
  }
}
