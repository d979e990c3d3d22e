/**
 * Call deadlines, kept in a timer wheel with one coarse timer, because a timer per call would cost more than the call
 * itself. A deadline never fires early and fires at most two ticks late.
 */

export const DEADLINE_TICK_MS = 20;
/** Deadlines beyond one rotation of the wheel (10.24 s) stay in their slot for several rotations. */
const SLOT_COUNT = 512;
/** The timer stops after this many ticks without a deadline, so that it is not restarted for every call. */
const IDLE_TICKS_MAX = 50;

/** An object with a deadline. The timer wheel owns these fields. */
export abstract class DeadlineEntry {
  dueTick = -1;
  next: DeadlineEntry | undefined;
  previous: DeadlineEntry | undefined;

  /** Time until the deadline, or Infinity if there is none. */
  get remainingMs(): number {
    return this.dueTick < 0 ? Number.POSITIVE_INFINITY : this.dueTick * DEADLINE_TICK_MS - performance.now();
  }

  /** The deadline has passed. */
  abstract expire(): void;
}

export class DeadlineWheel {
  readonly #slots: (DeadlineEntry | undefined)[] = new Array(SLOT_COUNT).fill(undefined);
  #count = 0;
  #lastTick = 0;
  #idleTicks = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Number of pending deadlines. */
  get size(): number {
    return this.#count;
  }

  /** Calls `timed.expire()` after `afterMs`, unless `clear` is called first. */
  set(timed: DeadlineEntry, afterMs: number): void {
    const nowMs = performance.now();
    if (this.#timer === undefined) {
      this.#lastTick = Math.floor(nowMs / DEADLINE_TICK_MS);
      this.#timer = setInterval(() => this.#advance(), DEADLINE_TICK_MS);
      this.#timer.unref();
    }
    this.#idleTicks = 0;
    timed.dueTick = Math.max(Math.ceil((nowMs + afterMs) / DEADLINE_TICK_MS), this.#lastTick + 1);
    const slot = timed.dueTick % SLOT_COUNT;
    const first = this.#slots[slot];
    timed.next = first;
    if (first !== undefined) first.previous = timed;
    this.#slots[slot] = timed;
    this.#count++;
  }

  clear(timed: DeadlineEntry): void {
    if (timed.dueTick < 0) return;
    if (timed.previous === undefined) this.#slots[timed.dueTick % SLOT_COUNT] = timed.next;
    else timed.previous.next = timed.next;
    if (timed.next !== undefined) timed.next.previous = timed.previous;
    timed.next = undefined;
    timed.previous = undefined;
    timed.dueTick = -1;
    this.#count--;
  }

  #advance(): void {
    const tick = Math.floor(performance.now() / DEADLINE_TICK_MS);
    const due: DeadlineEntry[] = [];
    for (let at = Math.max(this.#lastTick + 1, tick - SLOT_COUNT + 1); at <= tick; at++) {
      for (let timed = this.#slots[at % SLOT_COUNT]; timed !== undefined; timed = timed.next) {
        if (timed.dueTick <= tick) due.push(timed);
      }
    }
    this.#lastTick = tick;
    for (const timed of due) {
      if (timed.dueTick < 0) continue; // cleared while an earlier deadline expired
      this.clear(timed);
      timed.expire();
    }
    if (this.#count > 0) this.#idleTicks = 0;
    else if (++this.#idleTicks > IDLE_TICKS_MAX) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }
}

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** Parses `grpc-timeout`. Returns milliseconds, or grpc-go's error message if the value is malformed. */
export function parseTimeout(text: string): number | string {
  const quoted = JSON.stringify(text);
  if (text.length < 2) return `transport: timeout string is too short: ${quoted}`;
  if (text.length > 9) return `transport: timeout string is too long: ${quoted}`;
  const unit = text.charAt(text.length - 1);
  if (!Object.hasOwn(UNIT_MS, unit)) return `transport: timeout unit is not recognized: ${quoted}`;
  let amount = 0;
  for (let i = 0; i < text.length - 1; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit < 0 || digit > 9) {
      return `strconv.ParseUint: parsing ${JSON.stringify(text.slice(0, -1))}: invalid syntax`;
    }
    amount = amount * 10 + digit;
  }
  return amount * UNIT_MS[unit]!;
}
