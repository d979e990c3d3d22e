/** etcd's --feature-gates: the known names, and the parser for `A=true,B=false`. The gates take effect elsewhere. */
import { findSimilarNames } from '../../core/util/similar-names.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Flag } from '../../lib/flags/table.ts';
import { flag } from '../../lib/flags/values.ts';

export interface FeatureGate {
  readonly stage: 'ALPHA' | 'BETA';
  /** etcd's default. */
  readonly initial: boolean;
}

/** etcd v3.7, server/features. */
export const FEATURE_GATES: Readonly<Record<string, FeatureGate>> = {
  StopGRPCServiceOnDefrag: { stage: 'ALPHA', initial: false },
  InitialCorruptCheck: { stage: 'ALPHA', initial: false },
  CompactHashCheck: { stage: 'ALPHA', initial: false },
  TxnModeWriteWithSharedBuffer: { stage: 'BETA', initial: true },
  LeaseCheckpoint: { stage: 'ALPHA', initial: false },
  LeaseCheckpointPersist: { stage: 'ALPHA', initial: false },
  SetMemberLocalAddr: { stage: 'ALPHA', initial: false },
  FastLeaseKeepAlive: { stage: 'BETA', initial: true },
  PriorityRequest: { stage: 'ALPHA', initial: false },
};

/** Gates that affect Roster. All other gates are either always on or do not apply. */
export const GATES_WITH_EFFECT: ReadonlySet<string> = new Set(['InitialCorruptCheck']);

/** Each of these names sets every gate in its stage that is not set explicitly. */
const STAGES: Readonly<Record<string, FeatureGate['stage']>> = { AllAlpha: 'ALPHA', AllBeta: 'BETA' };

const parseBool = flag(false, '').parse;

/** The gates that were set, by name or by stage. */
export const featureGates: Flag<ReadonlyMap<string, boolean>> = {
  initial: new Map(),
  help: `etcd feature gates, as comma-separated name=true|false pairs: ${Object.keys(FEATURE_GATES).join(', ')}`,
  takes: 'LIST',
  parse(text) {
    const named = new Map<string, boolean>();
    const byStage = new Map<string, boolean>();
    for (const part of text.split(',').map((piece) => piece.trim())) {
      if (part === '') continue;
      const [name = '', value] = part.split('=', 2).map((piece) => piece.trim());
      if (value === undefined) throw new UsageError(`missing bool value for feature gate ${name}: use ${name}=true`);
      if (Object.hasOwn(FEATURE_GATES, name)) named.set(name, parseBool(value));
      else if (Object.hasOwn(STAGES, name)) byStage.set(name, parseBool(value));
      else {
        const known = findSimilarNames(name, Object.keys(FEATURE_GATES))[0];
        throw new UsageError(
          `unrecognized feature gate: ${name}${known === undefined ? '' : `: did you mean ${known}?`}`,
        );
      }
    }
    for (const [stage, on] of byStage) {
      for (const [name, gate] of Object.entries(FEATURE_GATES)) {
        if (gate.stage === STAGES[stage] && !named.has(name)) named.set(name, on);
      }
    }
    return named;
  },
};
