/** A service that outlives its renderer. `reload_cmd` restarts it, like `systemctl restart`. */
import { sleep } from '../../../../lib/async/wait.ts';
import { Process } from '../platform/scheduler.ts';
import type { SimulatedProgram } from '../reloads/program.ts';
import { RESTART_MS } from '../rollouts/instance.ts';
import { RenderedInstance } from '../rollouts/rendered-instance.ts';

const RELOAD_MS = 50;

export class ReloadedInstance extends RenderedInstance {
  #service: Process | undefined;
  /** Set by the first reload. From then on, the service starts with its host. */
  #isInstalled = false;

  override boot(delayMs = 0): void {
    super.boot(delayMs);
    if (this.#isInstalled && this.#service === undefined) this.#startService();
  }

  override kill(): void {
    super.kill();
    this.#stopService();
  }

  protected override get commandField(): string {
    return 'reload_cmd';
  }

  protected override onWrapperExit(): void {}

  protected override runCommand(program: SimulatedProgram): void {
    if (this.value !== undefined) this.observer.onRestart(this, this.readValue());
    this.#isInstalled = true;
    this.#stopService();
    this.#startService();
    program.after(RELOAD_MS, () => program.exit(true));
  }

  #startService(): void {
    const supervise = async () => {
      do {
        await this.runApplication(this.readValue(), false, new AbortController().signal, () => {});
        this.value = undefined;
        await sleep(RESTART_MS);
      } while (this.options.hasManager);
    };
    this.#service = new Process(this.ip);
    this.#service.schedule(0, () => void supervise());
  }

  #stopService(): void {
    this.#service?.kill();
    this.#service = this.value = undefined;
  }
}
