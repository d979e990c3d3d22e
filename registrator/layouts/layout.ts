import type { InstanceLayout } from '../../model/services/layout.ts';
import type { Service } from '../service/service.ts';

export interface Pair {
  readonly key: string;
  readonly value: string;
}

export interface Layout {
  /** The prefix of every key in the layout. */
  readonly root: string;
  /** Whether the last part of a key is the service id, which shows which host has written it. */
  readonly endsWithId: boolean;
  /** Undefined for the layouts of other programs. */
  readonly kind?: InstanceLayout;
  /** Written by default, without having been selected. Permissions for it are optional. */
  readonly isImplicit?: true;
  /** Returns undefined if the layout leaves out the service. Throws a LayoutError if it cannot write the service. */
  pair(service: Service): Pair | undefined;
}
