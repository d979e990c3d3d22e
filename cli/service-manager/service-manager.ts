/**
 * Reports the state of this process to the service manager that started it (systemd's `Type=notify` and
 * `WatchdogSec=`). Does nothing without a service manager.
 */
import { type NotifySocket, openNotifySocket } from './notify-socket.ts';

/**
 * Maximum time between progress reports during a slow startup. As long as reports keep arriving, systemd waits beyond
 * TimeoutStartSec.
 */
const TIMEOUT_EXTENSION_USEC = 60_000_000;

export class ServiceManager {
  readonly #socket: NotifySocket | undefined;
  /** Watchdog ping interval; 0 if there is no watchdog. */
  readonly #pingIntervalMs: number;
  #state: 'starting' | 'ready' | 'stopping' = 'starting';
  #status = '';
  #pingTimer: NodeJS.Timeout | undefined;

  private constructor(socket: NotifySocket | undefined, pingMs: number) {
    this.#socket = socket;
    this.#pingIntervalMs = pingMs;
  }

  /** Reads $NOTIFY_SOCKET, $WATCHDOG_USEC and $WATCHDOG_PID. */
  static async connect(environment: NodeJS.ProcessEnv, warn: (message: string) => void): Promise<ServiceManager> {
    const { NOTIFY_SOCKET: address = '', WATCHDOG_USEC: period, WATCHDOG_PID: pid = '' } = environment;
    const socket = address === '' ? undefined : await openNotifySocket(address, warn);
    const isWatched = pid === '' || pid === String(process.pid);
    // Ping at half the watchdog timeout, as sd_watchdog_enabled(3) recommends.
    return new ServiceManager(socket, isWatched ? Number(period ?? 0) / 2000 : 0);
  }

  /** Reports progress during a slow startup. Must be called repeatedly. */
  notifyProgress(status: string): void {
    if (this.#state === 'starting') this.#send([`EXTEND_TIMEOUT_USEC=${TIMEOUT_EXTENSION_USEC}`], status);
  }

  /** Reports that the service is ready. From then on, pings the watchdog while `alive` returns true. */
  notifyReady(alive: () => boolean = () => true): void {
    if (this.#state !== 'starting') return;
    this.#state = 'ready';
    this.#send(['READY=1']);
    if (this.#socket === undefined || !(this.#pingIntervalMs > 0)) return;
    this.#pingTimer = setInterval(() => {
      if (alive()) this.#send(['WATCHDOG=1']);
    }, this.#pingIntervalMs);
    this.#pingTimer.unref();
  }

  /**
   * Runs a configuration reload and reports its start and end, which `systemctl reload` waits for under
   * `Type=notify-reload`.
   */
  async reload(run: () => Promise<void> | void): Promise<void> {
    const wasReady = this.#state === 'ready';
    // systemd ignores a notification whose timestamp predates its reload request.
    if (wasReady) this.#send(['RELOADING=1', `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`]);
    try {
      await run();
    } finally {
      if (wasReady && this.#state === 'ready') this.#send(['READY=1']);
    }
  }

  /** Sets the text shown by `systemctl status`. */
  status(status: string): void {
    if (this.#state !== 'stopping') this.#send([], status);
  }

  /** Reports shutdown and stops the watchdog pings, because systemd has a separate stop timeout. */
  notifyStopping(): void {
    if (this.#state === 'stopping') return;
    this.#state = 'stopping';
    clearInterval(this.#pingTimer);
    this.#send(['STOPPING=1'], 'stopping');
  }

  #send(lines: string[], status = this.#status): void {
    if (status !== this.#status) lines.push(`STATUS=${status.replaceAll('\n', ' ')}`);
    this.#status = status;
    if (lines.length > 0) this.#socket?.send(lines);
  }
}
