import type { Context } from 'hono';
import type { RosterError } from '../../core/errors.ts';
import { buildErrorResponseParts } from '../api/kv/errors.ts';

/** Also sets `message`, which earlier versions sent instead of `error`. */
export function renderError(c: Context, error: RosterError): Response {
  const { status, body } = buildErrorResponseParts(error, 0);
  return c.json({ error: body.error, code: body.code, message: body.error }, status as 500);
}
