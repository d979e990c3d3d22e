import type { Context } from 'hono';
import type { RosterError } from '../../core/errors.ts';
import { buildErrorResponseParts } from '../api/kv/errors.ts';

export function renderError(c: Context, error: RosterError): Response {
  const { status, body } = buildErrorResponseParts(error, 0);
  return c.json({ error: body.error, code: body.code }, status as 500);
}
