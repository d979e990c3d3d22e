import type { InstanceLayout } from '../../model/services/layout.ts';
import type { AgentService } from '../service/service.ts';

export interface KeyValuePair {
  readonly key: string;
  readonly value: string;
}

export interface Layout {
  /** The prefix of every key in the layout. */
  readonly root: string;
  /** Whether the last key segment is the service ID, which identifies the host that wrote the key. */
  readonly endsWithId: boolean;
  /** Undefined for third-party layouts. */
  readonly kind?: InstanceLayout;
  /** Set if the layout is written by default rather than selected explicitly. Write permission for it is optional. */
  readonly isImplicit?: true;
  /** The attributes that the layout reads by name. */
  readonly attributes?: readonly string[];
  /** Returns undefined if the layout omits the service. Throws a LayoutError if it cannot encode the service. */
  toKeyValue(service: AgentService): KeyValuePair | undefined;
}
