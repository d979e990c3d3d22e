/** What a target (render-unit.ts) is told, and what it tells. */

import type { MemberState } from '../../model/rollouts/records.ts';
import type { RendererHooks } from '../events.ts';
import type { DependencyIndex } from '../keys/dependency-index.ts';
import type { SecretKeyFile } from '../keys/secret-key-file.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import type { FileDuties, FileSettings } from '../targets/target-file.ts';
import type { AppliedServices } from './applied-services.ts';
import type { Failure } from './failure-state.ts';

/** Something whose content depends on keys. It is notified when one of them changes. */
export interface KeyReader {
  /** Id of the resource that must then be rendered again. */
  readonly resourceId: string;
  noteChange(key: string): void;
}

export type KeyIndex = DependencyIndex<KeyReader>;

export interface UnitSettings extends FileSettings {
  keyFile: SecretKeyFile | undefined;
  /** Undefined without an etcd backend. */
  catalog: ServiceCatalog | undefined;
  /** Undefined unless the renderer publishes what it applies. */
  appliedServices: AppliedServices | undefined;
  hooks: RendererHooks;
  /** Receives the content of each target instead of the disk: nothing is compared, written or run. */
  show?: (dest: string, content: Buffer) => void;
}

export interface UnitDuties extends FileDuties {
  /** Something besides the target's own checks may refuse its content: a reload, or files that change together with it. */
  readonly isJudged: boolean;
  /** Even an unchanged file needs a reload until one has been confirmed. */
  readonly confirms: boolean;
}

export interface UnitStatus {
  resource: string;
  dest: string;
  state: 'waiting' | 'in sync' | 'reload pending' | 'failed';
  revision: number;
  error: Failure | undefined;
  /** Whether the service was confirmed to use the file. Set while the file is in sync, if it has a reload method. */
  reloadConfirmed?: boolean;
  /** With `max_parallel`: this host's state in the rollout. */
  rollout?: MemberState | undefined;
}
