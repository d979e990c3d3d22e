/** An instance under the real `roster exec` updater and client. */
import { Client } from '../../../../client/etcd/client.ts';
import { CommandConfig } from '../../../../exec/config/command-config.ts';
import { PacedUpdater } from '../../../../exec/config/paced-updater.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { ENDPOINTS } from '../system/store.ts';
import { GROUP, Instance } from './instance.ts';

const DRAIN_MS = 1_000;
/** The default of `--config-timeout`. */
const START_TIMEOUT_MS = 30_000;

export class ExecInstance extends Instance {
  readonly healthLagMs = 0;

  /** Mirrors the main loop in exec/supervisor.ts. */
  protected async runWrapper(): Promise<boolean> {
    const client = new Client({ endpoints: ENDPOINTS, author: '' });
    const { prefix, hasCheck, hasSnapshot } = this.options;
    const settings = {
      prefixes: [prefix],
      onChange: 'restart',
      isPaced: true,
      startTimeoutMs: START_TIMEOUT_MS,
      inherited: {},
      fixed: {},
    } as const;
    const snapshot = `${SIMULATED_DIRECTORY}/${this.name}.json`;
    const config = new CommandConfig(client, settings, { instance: this.name, ...(hasSnapshot && { snapshot }) });
    const log = this.journal.createLogger(this.name);
    const updater = new PacedUpdater(client, config, { instance: this.name, group: GROUP, policy: this.policy, log });
    let run = new AbortController();
    let isStopping = false;
    this.onStopSignal = () => {
      isStopping = true;
      updater.stop();
      run.abort();
    };
    const readValue = () => [updater.environment.VALUE, updater.environment.EXTRA].filter(Boolean).join('+');
    const restart = () => {
      if (this.value === undefined || run.signal.aborted || updater.pendingAction === undefined) return;
      this.observer.onRestart(this, readValue());
      run.abort();
    };
    const isLoaded = await updater.start(restart).then(
      () => true,
      () => false,
    );
    for (let isFirst = true; isLoaded && !isStopping; isFirst = false) {
      run = new AbortController();
      const ended = this.runApplication(readValue(), isFirst, run.signal, (isHealthy) => {
        if (hasCheck) updater.onHealthResult(isHealthy);
      });
      updater.onStarted();
      if (!hasCheck) updater.onHealthResult(true);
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
