/** What the applications do, in words that do not depend on exact times or on the number of retries. */
import { formatDuration } from '../../../../lib/flags/duration.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { ApplicationEvent, Instance, Observer } from '../rollouts/instance.ts';

/** A stop and a start within this time are shown as one restart. */
const RESTART_MS_MAX = 1_500;

interface Line {
  readonly atMs: number;
  text: string;
}

export class Trace implements Observer {
  #lines: Line[] = [];
  #clock: { readonly startMs: number; readonly unitMs: number } | undefined;
  /** By instance: its last line, if that is a stop. */
  readonly #stops = new Map<Instance, Line>();
  /** By instance: its consecutive crashes with one value, without serving in between. */
  readonly #crashes = new Map<Instance, { readonly value: string; count: number }>();

  get length(): number {
    return this.#lines.length;
  }

  onRestart(): void {}

  onStart(): void {}

  onApplicationEvent(instance: Instance, event: ApplicationEvent, value: string): void {
    const { name } = instance;
    const stop = this.#stops.get(instance);
    this.#stops.delete(instance);
    if (event === 'serves' || this.#crashes.get(instance)?.value !== value) this.#crashes.delete(instance);
    const crashes = this.#crashes.get(instance);
    if (crashes !== undefined) {
      if (event === 'crashes' && ++crashes.count === 2) this.add(`${name} keeps crashing with ${value}`);
    } else if (event === 'starts') {
      if (stop !== undefined && this.#lines.includes(stop) && nowMs() - stop.atMs <= RESTART_MS_MAX)
        stop.text = `${name} restarts with ${value}`;
      else this.add(`${name} starts with ${value}`);
    } else {
      const line = this.add(event === 'serves' ? `${name} serves ${value}` : `${name} ${event}`);
      if (event === 'stops') this.#stops.set(instance, line);
      if (event === 'crashes') this.#crashes.set(instance, { value, count: 1 });
    }
  }

  /** Returns the value with which the instance keeps crashing, if any. */
  findCrashLoop(instance: Instance): string | undefined {
    const crashes = this.#crashes.get(instance);
    return crashes !== undefined && crashes.count > 1 ? crashes.value : undefined;
  }

  /** Shows the instance's next start on its own line, even if it follows a stop or repeats a crash. */
  forget(instance: Instance): void {
    this.#stops.delete(instance);
    this.#crashes.delete(instance);
  }

  add(text: string): Line {
    const line = { atMs: nowMs(), text };
    this.#lines.push(line);
    return line;
  }

  /** Whether a line from index `from` on contains `text`. */
  includes(text: string, from: number): boolean {
    return this.#lines.slice(from).some((line) => line.text.includes(text));
  }

  /** Until the next {@link take}, events show the time since now, rounded down to `unitMs`. */
  showTimes(unitMs: number): void {
    this.#clock = { startMs: nowMs(), unitMs };
  }

  /** Returns the lines since the last call. */
  take(): string[] {
    const clock = this.#clock;
    this.#clock = undefined;
    const lines = this.#lines.splice(0).map(({ atMs, text }) => {
      if (clock === undefined || atMs < clock.startMs || /^(status| )/.test(text)) return text;
      const elapsedMs = atMs - clock.startMs;
      return `[${formatDuration(elapsedMs - (elapsedMs % clock.unitMs))}] ${text}`;
    });
    return lines.length === 0 ? ['nothing happens'] : lines;
  }
}
