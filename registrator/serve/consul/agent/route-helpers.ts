/** Shared dependencies and helpers for the `/v1/agent/` routes. */
import type { Context } from 'hono';
import { parseGoBoolean } from '../../../../lib/text/go-boolean.ts';
import type { RunningAgent } from '../../../agent/agent.ts';
import { RequestError } from '../../../request-error.ts';
import type { HostChecks } from '../../../sources/api/host-checks.ts';
import type { Registrations } from '../../../sources/api/registrations.ts';
import { OUTPUT_CHARS_MAX } from '../../api/routes.ts';
import type { ListMembers } from '../catalog/access.ts';
import type { FilterFields } from '../filter/filter.ts';
import type { BlockingQueryLimiter } from '../protocol/blocking-query-limiter.ts';
import { readFilter } from '../protocol/query.ts';
import type { LocalServices } from './local-services.ts';

export interface DnsAddress {
  readonly host: string;
  readonly port: number;
}

export interface AgentRouteDeps {
  readonly agent: RunningAgent;
  readonly registrations: Registrations;
  readonly services: LocalServices;
  readonly hostChecks: HostChecks;
  readonly waits: BlockingQueryLimiter;
  readonly hasLeader: () => Promise<boolean>;
  readonly listMembers?: ListMembers | undefined;
  readonly dnsAddress?: DnsAddress | undefined;
}

/** Returns the entries that match `?filter=`, as an object keyed by name. */
export function filterEntries(context: Context, fields: FilterFields, entries: readonly [string, object][]): object {
  const kept = new Set(readFilter(context, fields)(entries.map(([, value]) => value)));
  return Object.fromEntries(entries.filter(([, value]) => kept.has(value)));
}

/** Reads the operator's maintenance reason from `?reason=`. */
export function readReason({ req }: Context): string {
  return (req.query('reason') ?? '').slice(0, OUTPUT_CHARS_MAX);
}

/**
 * Reads `?enable=`.
 * @throws RequestError if it is missing or invalid
 */
export function readEnableParam({ req }: Context): boolean {
  const text = req.query('enable');
  if (text === undefined) throw new RequestError(400, 'Missing value for enable');
  const value = parseGoBoolean(text);
  if (value === undefined) throw new RequestError(400, `Invalid value for enable: ${JSON.stringify(text)}`);
  return value;
}
