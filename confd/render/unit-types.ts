/** Settings and status types for a render unit (render-unit.ts). */

import type { MemberState } from '../../model/rollouts/records.ts';
import type { Failure, RendererHooks } from '../events.ts';
import type { DependencyIndex } from '../keys/dependency-index.ts';
import type { SecretKeyFile } from '../keys/secret-key-file.ts';
import type { ServiceCatalog } from '../services/service-catalog.ts';
import type { FileRequirements, FileSettings } from '../targets/target-file.ts';
import type { AppliedServices } from './applied-services.ts';

/** A consumer whose content depends on keys. Notified when any of those keys changes. */
export interface KeyReader {
  /** ID of the resource to re-render. */
  readonly resourceId: string;
  noteChange(key: string): void;
}

export type KeyReaderIndex = DependencyIndex<KeyReader>;

export interface UnitSettings extends FileSettings {
  keyFile: SecretKeyFile | undefined;
  /** Undefined without an etcd backend. */
  catalog: ServiceCatalog | undefined;
  /** Undefined unless the renderer publishes what it applies. */
  appliedServices: AppliedServices | undefined;
  allowEmptyServices: boolean;
  allowEncrypted: boolean;
  hooks: RendererHooks;
  stateDir?: string | undefined;
  /** If set, receives each target's content, and nothing is compared, written or run. */
  onOutput?: (dest: string, content: Buffer) => void;
}

export interface UnitRequirements extends FileRequirements {
  /**
   * Whether anything other than the target's own checks can reject its content: a reload, or files that change with it.
   */
  readonly isJudged: boolean;
  /** Even an unchanged file needs a reload until one has been confirmed. */
  readonly confirms: boolean;
  /** A confirmation by an earlier run does not apply to a service that has yet to start. */
  isServiceStarted(): boolean;
}

export interface UnitStatus {
  resource: string;
  dest: string;
  state: 'waiting' | 'in sync' | 'reload pending' | 'failed';
  revision: number;
  error: Failure | undefined;
  /**
   * Whether the service is confirmed to be using the file. Set while the file is in sync, if it has a reload method.
   */
  reloadConfirmed?: boolean;
  /** With `max_parallel`: this host's state in the rollout. */
  rollout?: MemberState | undefined;
  /** Set if this host is next, but too few others are serving. */
  rolloutBlocked?: true;
}
