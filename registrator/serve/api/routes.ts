/**
 * Routes that let applications register, deregister and report their status. They extend the service routes in
 * serve/monitoring/routes.ts, which also apply to services registered through this API.
 */

import { type Context, Hono } from 'hono';
import type { RunningAgent } from '../../agent/agent.ts';
import { STORE_WAIT_MS, waitForStore } from '../../agent/store-wait.ts';
import type { ServiceRegistration } from '../../definitions/native/registration.ts';
import { RECOVERED_CHECK } from '../../definitions/native/registration.ts';
import { RequestError } from '../../request-error.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import { REGISTRATIONS_MAX, type RegisteredService, type Registrations } from '../../sources/api/registrations.ts';
import { readJson } from '../http/body.ts';
import { viewCheck, viewService } from '../http/check-output.ts';
import { isLocal, isTrusted } from '../http/trust.ts';

/** Maximum length of reported check output, in characters. */
export const OUTPUT_CHARS_MAX = 4_096;

const STATUS_BY_ACTION = { pass: 'passing', warn: 'warning', fail: 'critical' } as const;

export function createServiceRoutes(agent: RunningAgent, registrations: Registrations): Hono {
  const app = new Hono();
  /** Returns 202 if the change has not reached the store yet. The agent keeps retrying. */
  const waitForStatus = async (name: string): Promise<200 | 202> =>
    (await agent.flush(STORE_WAIT_MS, name)) ? 200 : 202;
  /** Deregistrations that have not yet been confirmed to a caller, oldest first. */
  const unconfirmed = new Set<string>();

  app.on(['POST', 'PUT'], '/services', async (context) => {
    const body = await readJson(context);
    const validate = createConflictCheck(agent, registrations);
    const registered = await registrations.register('api', body, validate, isTrusted(context));
    const status = await waitForStatus(registered.service.name);
    assertNotDenied(agent, registered.service.name);
    return jsonResponse(context, toServiceResponse(context, agent, registered), status);
  });
  app.get('/services/:name/:id', (context) => {
    const { name, id } = context.req.param();
    const registered = registrations.get(`${name}/${id}`);
    if (registered !== undefined) return jsonResponse(context, toServiceResponse(context, agent, registered));
    const service = agent.services().get(`${name}/${id}`);
    if (service === undefined) return context.text(`service ${name}/${id} not found\n`, 404);
    const { checks: _checks, ...fields } = viewService(context, service);
    return jsonResponse(context, fields);
  });
  app.delete('/services/:name/:id', async (context) => {
    const { name, id } = context.req.param();
    const service = `${name}/${id}`;
    const registered = registrations.get(service)?.service;
    if (registered !== undefined && isFromFile(registered)) throw notRemovableError(registered);
    const isRetry = unconfirmed.has(service) && registered === undefined && !agent.services().has(service);
    if (!isRetry) await deregister(service, agent, registrations);
    unconfirmed.add(service);
    if (unconfirmed.size > REGISTRATIONS_MAX) unconfirmed.delete(unconfirmed.values().next().value!);
    const status = await waitForStatus(name);
    if (status === 200) unconfirmed.delete(service);
    return context.text('ok\n', status);
  });
  app.put('/services/:name/:id/:word{pass|warn|fail}', async (context, next) => {
    const { name, id, word } = context.req.param();
    // Services from other sources expose no check status, so the generic route handles them.
    await addRecoveredCheck(registrations, `${name}/${id}`);
    const registered = registrations.get(`${name}/${id}`);
    if (registered === undefined) return next();
    if (!registered.checks.some((check) => check.hasTtl)) {
      throw new RequestError(409, `${name}/${id} has no TTL check, so it does not accept heartbeats`);
    }
    const reason = (context.req.query('reason') ?? '').slice(0, OUTPUT_CHARS_MAX);
    registrations.report(`${name}/${id}`, STATUS_BY_ACTION[word as keyof typeof STATUS_BY_ACTION], reason);
    return context.text('ok\n', word !== 'fail' || (await waitForStore(agent, name)) ? 200 : 202);
  });
  return app;
}

/** A heartbeat shows that a recovered registration had a TTL check. */
async function addRecoveredCheck(registrations: Registrations, service: string): Promise<void> {
  const registered = registrations.get(service);
  if (!registered?.request.isRecovered || registered.checks.some((check) => check.hasTtl)) return;
  const body = { ...(registered.request.body as object), check: RECOVERED_CHECK };
  await registrations.registerUnless({ ...registered.request, body }, () => registrations.get(service) !== registered);
}

/** @throws RequestError if the agent lacks permission to write the service */
export function assertNotDenied(agent: RunningAgent, name: string): void {
  const reason = agent.writes.denials.get(name);
  if (reason !== undefined)
    throw new RequestError(403, `${reason}; the agent retries until you deregister the service`);
}

/** Returns a validator that rejects a service whose name and ID are already used by another source. */
export function createConflictCheck(
  agent: RunningAgent,
  registrations: Registrations,
): (registration: ServiceRegistration) => void {
  return ({ service }) => {
    const name = fullName(service);
    const registered = registrations.get(name)?.service;
    // Only the Consul API may replace a definition from a file.
    if (registered !== undefined && (service.consul !== undefined || !isFromFile(registered))) return;
    const holder = agent.services().get(name);
    if (holder === undefined) return;
    throw new RequestError(409, `${name} is already defined by ${holder.origin}; choose a different ID`);
  };
}

/** Rejects with a {@link RequestError} if the service does not exist or belongs to another source. */
export async function deregister(service: string, agent: RunningAgent, registrations: Registrations): Promise<void> {
  if (registrations.get(service) === undefined) {
    const other = agent.services().get(service);
    if (other !== undefined) throw notRemovableError(other);
  }
  agent.setMaintenance(service, false);
  // The service may be about to be recovered from the store, which this call prevents.
  if (!(await registrations.deregister(service))) throw new RequestError(404, `service ${service} not found`);
}

const isFromFile = ({ origin }: AgentService): boolean => origin.startsWith('file:');

function notRemovableError(service: AgentService): RequestError {
  return new RequestError(
    409,
    `${fullName(service)} is defined by ${service.origin} and cannot be removed through the API`,
  );
}

/** Appends a newline for readability in a terminal. */
function jsonResponse(context: Context, value: object, status: 200 | 202 = 200): Response {
  return context.body(`${JSON.stringify(value)}\n`, status, { 'content-type': 'application/json' });
}

function toServiceResponse(context: Context, agent: RunningAgent, { service, checks }: RegisteredService): object {
  // Omit `failures`, because the checks below already include the reasons.
  const {
    checks: _checks,
    failures: _failures,
    ...fields
  } = viewService(context, agent.services().get(fullName(service)) ?? service);
  return {
    ...fields,
    checks: checks.map(({ check: { probe }, result }) => {
      const { id, status, output } = viewCheck(context, result);
      return { id, probe: isLocal(context) ? probe.text : (probe.title ?? probe.text), status, output };
    }),
  };
}
