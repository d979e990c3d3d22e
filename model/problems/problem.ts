/** The problems of a fleet, as facts. `rosterctl failing` and the console put them into words. */
import type { CertificateStatus } from '../fleet/certificate-status.ts';
import type { InstanceStatus } from '../fleet/instance-status.ts';
import type { ReportedHold, ReportedProblem, ReportedStaleness } from '../fleet/node-record.ts';
import type { NodeStatus } from '../fleet/node-status.ts';
import type { NodePart } from '../fleet/records.ts';
import type { RouteOutcome, RouteStatus } from '../fleet/route-status.ts';
import type { ServiceStatus } from '../fleet/service-status.ts';
import type { ServiceFinding } from '../fleet/traffic.ts';
import type { GroupProgress, ReportedHalt } from '../rollouts/progress.ts';
import type { Crash, RolloutMember } from '../rollouts/records.ts';

/** `critical` means that something is broken, and `warning` that it is degraded. */
export const PROBLEM_SEVERITIES = ['critical', 'warning'] as const;
export type ProblemSeverity = (typeof PROBLEM_SEVERITIES)[number];

export type FilePart = NodePart & { readonly kind: 'file' };

export type ServiceProblem = { readonly severity: ProblemSeverity; readonly service: ServiceStatus } & (
  | { readonly kind: 'unhealthy' | 'expired' | 'invalid' | 'weightless'; readonly instance: InstanceStatus }
  /** Instances of an unreachable node, of which only the number is known. */
  | { readonly kind: 'lost'; readonly node: string; readonly count: number }
  /** It has no instances, but a template uses it. */
  | { readonly kind: 'empty' }
);

export type NodeProblem = { readonly severity: ProblemSeverity; readonly node: NodeStatus } & (
  | { readonly kind: 'unreachable' }
  | { readonly kind: 'hold'; readonly hold: ReportedHold }
  | { readonly kind: 'stale'; readonly staleness: ReportedStaleness }
  | { readonly kind: 'agent'; readonly report: ReportedProblem }
);

export type RenderProblem = { readonly severity: ProblemSeverity; readonly file: FilePart } & (
  | { readonly kind: 'file'; readonly fault: 'failed' | 'differs' | 'missing' | 'unreadable' }
  | {
      readonly kind: 'proxy';
      readonly topic: 'certificate' | 'include' | 'state';
      readonly reasons: readonly string[];
    }
);

export type RoutingProblem = { readonly severity: ProblemSeverity } & (
  | { readonly kind: 'route'; readonly route: RouteStatus; readonly outcome: RouteOutcome }
  /** The route answers 503, and not because its instances were drained or stopped. */
  | { readonly kind: 'outage'; readonly route: RouteStatus; readonly cause: string }
  | { readonly kind: 'traffic'; readonly finding: ServiceFinding }
  | {
      readonly kind: 'certificate';
      readonly service: string;
      readonly host: string;
      readonly certificate: CertificateStatus;
    }
);

export type RolloutProblem = { readonly severity: ProblemSeverity; readonly group: GroupProgress } & (
  | { readonly kind: 'halted'; readonly halt: ReportedHalt }
  | { readonly kind: 'blocked' }
  | { readonly kind: 'crashing'; readonly crash: Crash }
  | { readonly kind: 'member'; readonly member: RolloutMember }
);

/** Instances keep their last values, because all keys of a released prefix were deleted. */
export interface DeletionProblem {
  readonly kind: 'deletion';
  readonly severity: ProblemSeverity;
  readonly prefix: string;
  readonly instances: readonly string[];
  readonly reason: string;
}

export type AnyProblem =
  ServiceProblem | NodeProblem | RenderProblem | RoutingProblem | RolloutProblem | DeletionProblem;
