/** An instance under the real `roster exec` updater and client. */
import { Client } from '../../../../client/etcd/client.ts';
import { CommandConfig } from '../../../../exec/config/command-config.ts';
import { PacedUpdater } from '../../../../exec/config/paced-updater.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { ENDPOINTS } from '../system/store.ts';
import { GROUP, Instance, PREFIX } from './instance.ts';

const DRAIN_MS = 1_000;

export class ExecInstance extends Instance {
  readonly healthLagMs = 0;

  /** Mirrors the main loop in exec/supervisor.ts. */
  protected async runWrapper(): Promise<boolean> {
    const client = new Client({ endpoints: ENDPOINTS, author: '' });
    const settings = { prefixes: [PREFIX], onChange: 'restart', isPaced: true, inherited: {}, fixed: {} } as const;
    const snapshot = `${SIMULATED_DIRECTORY}/${this.name}.json`;
    const config = new CommandConfig(client, settings, { instance: this.name, snapshot });
    const log = this.journal.createLogger(this.name);
    const updater = new PacedUpdater(client, config, { instance: this.name, group: GROUP, policy: this.policy, log });
    let run = new AbortController();
    let isStopping = false;
    this.onStopSignal = () => {
      isStopping = true;
      updater.stop();
      run.abort();
    };
    const restart = () => {
      if (this.value === undefined || run.signal.aborted || updater.pendingAction === undefined) return;
      this.observer.onRestart(this, updater.environment.VALUE!);
      run.abort();
    };
    const isLoaded = await updater.start(restart).then(
      () => true,
      () => false,
    );
    for (let isFirst = true; isLoaded && !isStopping; isFirst = false) {
      run = new AbortController();
      const ended = this.runApplication(updater.environment.VALUE!, isFirst, run.signal, (isHealthy) =>
        updater.onHealthResult(isHealthy),
      );
      updater.onStarted();
      await ended;
      if (run.signal.aborted) await sleep(DRAIN_MS);
      this.value = undefined;
      if (!run.signal.aborted && !(await updater.recover(1))) break;
    }
    await updater.close();
    client.close();
    return isStopping;
  }
}
