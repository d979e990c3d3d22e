/** API registrations. Each describes one service, with the same fields and rules as a service file. */

import { z } from 'zod';
import type { CheckDefinition } from '../../../health-checks/definition.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { isObject } from '../../../model/json.ts';
import type { CheckStatus } from '../../../model/services/check-result.ts';
import { RequestError } from '../../request-error.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import type { SourceContext } from '../source-context.ts';
import { buildService } from './defined-service.ts';
import { DefinitionError, parseServiceDefinition } from './definition.ts';

/** Maximum number of checks per service. */
export const CHECKS_MAX = 20;

/** Stands in for the unknown check of a recovered registration. Long, because the original TTL is unknown too. */
export const RECOVERED_CHECK = { ttl: '10m' } as const;

export interface RegisteredCheck {
  /** Unique within this agent. */
  readonly id: string;
  readonly name?: string | undefined;
  readonly notes?: string | undefined;
  readonly definition: CheckDefinition;
  /** The address to check, if different from the service's address. */
  readonly place?: Pick<AgentService, 'ip' | 'port'> | undefined;
  /** The status before the first result. By default, derived from `initial`. */
  readonly status?: CheckStatus | undefined;
  /** Deregister the service once this check has been critical for this long. */
  readonly deregisterAfterMs?: number | undefined;
  /** Report a warning after this many consecutive failures. */
  readonly warnAfter?: number | undefined;
  readonly outputCharsMax?: number | undefined;
  /** Checks from files may run commands without `--api-commands`. */
  readonly isFromFile?: boolean;
}

export interface ServiceRegistration {
  readonly service: AgentService;
  readonly checks: readonly RegisteredCheck[];
  /** Re-register the service when the agent restarts. */
  readonly keep: boolean;
  /** The request did not ask for `keep`, so it does not fail if the registration cannot be saved. */
  readonly isKeptByDefault?: boolean;
  /** Describes each part of the request that was ignored, and why. */
  readonly omissions?: readonly string[];
}

export interface RegistrationRequest {
  /** Name of the {@link RegistrationParser} that parses `body`. */
  readonly form: string;
  readonly body: unknown;
  /** Set if the caller had a token or used a Unix socket, so that anonymous callers cannot change the instance. */
  readonly isProtected?: boolean | undefined;
  /** Set if the request was rebuilt from the instance's record in the store, which lacks the checks. */
  readonly isRecovered?: boolean | undefined;
}

/** Parses a request body. Throws a {@link RequestError} if it is invalid. */
export type RegistrationParser = (body: unknown, context: RegistrationContext, canKeep: boolean) => ServiceRegistration;

/** Defaults for fields that a registration omits. */
export type RegistrationContext = Pick<SourceContext, 'hostname' | 'tags' | 'ownAddress'>;

const options = z.object({
  keep: z.boolean({ error: 'keep: expected true or false' }).optional(),
  deregister_after: z
    .string({ error: 'deregister_after: expected a duration string such as "5m"' })
    .transform((value) => parseDuration(value, 'ms') ?? Number.NaN)
    .refine((ms) => ms >= 1_000 && ms <= 86_400_000, {
      error: 'deregister_after: expected a duration between one second and one day, such as "5m"',
    })
    .optional(),
});

/** Parses the service file format, plus the optional `keep` and `deregister_after` fields. */
export const parseNativeRegistration: RegistrationParser = (body, context, canKeep) => {
  const data = unwrapService(body);
  const parsed = options.safeParse(data);
  if (!parsed.success) throw new RequestError(400, parsed.error.issues.map(({ message }) => message).join('\n'));
  const { keep, deregister_after: deregisterAfterMs } = parsed.data;
  const { keep: _keep, deregister_after: _after, ...fields } = data;
  if (keep && !canKeep) {
    throw new RequestError(
      400,
      'keep: this agent cannot persist registrations without a state directory; start it with --state-dir',
    );
  }
  const { service, checks } = parseServiceFields(fields, 'api', context);
  if (deregisterAfterMs !== undefined && checks.length === 0) {
    throw new RequestError(400, 'deregister_after: requires a health check; add "check" to the service');
  }
  return {
    service,
    checks: checks.map((check) => ({ ...check, deregisterAfterMs })),
    keep: keep ?? canKeep,
    isKeptByDefault: keep === undefined,
  };
};

/** Validates a service using the service file rules, and applies defaults. */
export function parseServiceFields(
  fields: unknown,
  origin: string,
  context: RegistrationContext,
): { service: AgentService; checks: RegisteredCheck[] } {
  try {
    const definition = parseServiceDefinition(fields, 'service');
    const service = buildService(definition, 'service', origin, context);
    const checks = (definition.check ?? []).map((check, i) => ({
      id: `${fullName(service)}/${i + 1}`,
      definition: check,
    }));
    return { service, checks };
  } catch (error) {
    throw error instanceof DefinitionError ? new RequestError(400, error.message) : error;
  }
}

/** Also accepts `{"service": {...}}`, the format of a service file. */
function unwrapService(body: unknown): Record<string, unknown> {
  const inner = isObject(body) && Object.keys(body).length === 1 && isObject(body.service) ? body.service : body;
  if (isObject(inner)) return inner;
  throw new RequestError(400, 'expected one service as a JSON object, such as {"name": "shop", "port": 8080}');
}
