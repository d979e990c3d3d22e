/** The flags of `rosterctl apply`. */
import type { PlanDisplayFlags } from '../../changes/plan.ts';
import type { AutoPromoteFlags } from '../releases/auto-promote.ts';
import type { WaitFlags } from '../releases/wait.ts';
import type { MappingFlags } from './mapping.ts';

export interface ApplyFlags extends MappingFlags, PlanDisplayFlags, AutoPromoteFlags, WaitFlags {
  prefix: string;
  name: string;
  plan?: boolean;
  prune?: boolean;
  force?: boolean;
  forceKey?: string[];
  perDirectory?: boolean;
  maxTxnOps: number;
}
