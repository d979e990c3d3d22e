/** Runs a canary analysis of the turn that proves a candidate. The turn cannot pass before the verdict. */
import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { Blame } from '../../model/rollouts/findings.ts';
import { type InstanceRolloutState, isProven, type ValueSet } from '../../model/rollouts/instance.ts';
import { type AnalysisVerdict, isRejection, VERDICT_OUTCOMES } from '../../model/traffic/analysis-records.ts';
import { describeRejection, describeVerdict } from '../../model/traffic/analysis-text.ts';
import { measureRate } from '../../model/traffic/judge.ts';
import { AnalysisRun } from '../analysis/analysis-run.ts';
import type { EtcdClient } from '../kv/api.ts';
import type { RegisteredName } from './group-reader.ts';

/** Lets the drain of a failed instance reach the load balancers before its ordinary weight does. */
const HANDOVER_MS = 1_000;

type State = InstanceRolloutState<ValueSet>;

export interface TurnListener {
  readonly log: Logger;
  /** `blame` is set for a rejection. */
  onVerdict(blame: Blame | undefined): void;
}

/** Only a turn that a finding could fail. An undo, or the turn of an instance that was down, gets its traffic at once. */
const isAnalyzable = ({ phase, trial }: State): boolean =>
  phase.kind === 'trying' && phase.hasTurn && trial?.version !== undefined && trial.toleratedRate < 1;

export class TurnAnalysis {
  readonly #client: EtcdClient;
  readonly #name: RegisteredName;
  readonly #listener: TurnListener;
  /** That of the last turn that was analyzed. Each restart has its own. */
  #phase: State['phase'] | undefined;
  #run: Promise<AnalysisRun> | undefined;
  #closed: Promise<void> = Promise.resolve();
  #isPending = false;

  constructor(client: EtcdClient, name: RegisteredName, listener: TurnListener) {
    this.#client = client;
    this.#name = name;
    this.#listener = listener;
  }

  get isPending(): boolean {
    return this.#isPending;
  }

  isDue(state: State): boolean {
    return state.phase !== this.#phase && isAnalyzable(state) && !state.isDrained && !isProven(state);
  }

  /** The restart takes longer than the load balancers' confirmation, so it need not wait. */
  start(state: State, isExcused: boolean): void {
    this.#phase = state.phase;
    if (isExcused) return;
    const { service, id } = this.#name;
    const run = this.#closed.then(() => new AnalysisRun(this.#client, { service, restarts: true, ids: [id] }));
    [this.#run, this.#isPending] = [run, true];
    void run.then(({ verdict }) => verdict).then((verdict) => run === this.#run && this.#conclude(verdict));
    this.follow(state);
  }

  /** Call this after every change of the state. */
  follow(state: State): void {
    if (state.phase !== this.#phase || !isAnalyzable(state)) void this.close(HANDOVER_MS);
    else if (state.health.kind === 'healthy') void this.#run?.then((run) => run.noteComplete());
  }

  close(delayMs = 0): Promise<void> {
    const run = this.#run;
    [this.#run, this.#isPending] = [undefined, false];
    if (run !== undefined) this.#closed = sleep(delayMs).then(async () => (await run).close());
    return this.#closed;
  }

  #conclude(verdict: AnalysisVerdict): void {
    const { reason, evidence } = verdict;
    const fields = { verdict: VERDICT_OUTCOMES[reason], reason: describeVerdict(verdict) };
    this.#listener.log[reason === 'uncounted' ? 'debug' : 'info'](fields, 'the canary analysis has ended');
    const failureRate = reason === 'failing' ? measureRate(evidence.own) : 1;
    // The instance knows better whether it has failed or was drained.
    const isBlamed = isRejection(verdict) && reason !== 'stopped';
    void this.close(isBlamed ? HANDOVER_MS : 0);
    this.#listener.onVerdict(isBlamed ? { reason: describeRejection(verdict), failureRate } : undefined);
  }
}
