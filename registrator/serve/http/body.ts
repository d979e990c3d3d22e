/** Reads JSON request bodies and enforces a size limit. */
import type { Context, MiddlewareHandler } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { parseJson } from '../../../lib/formats/json.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { RequestError } from '../../request-error.ts';

export const BODY_BYTES_MAX = 64 * 1024;

export const bodySizeLimit: MiddlewareHandler = bodyLimit({
  maxSize: BODY_BYTES_MAX,
  onError: (context) => context.text(`the request body exceeds the limit of ${BODY_BYTES_MAX} bytes\n`, 413),
});

/** Routes that accept larger bodies and enforce their own limit. */
const LARGE_BODY_ROUTES = /^\/v1\/(?:kv\/|txn$)/;

export const defaultBodyLimit: MiddlewareHandler = (context, next) => {
  // Skip `bodyLimit` where possible: it opens the body as a web stream, which costs more than serving most requests.
  // Node.js enforces Content-Length.
  const { req } = context;
  const canSkip =
    req.method === 'GET' || Number(req.header('content-length')) <= BODY_BYTES_MAX || LARGE_BODY_ROUTES.test(req.path);
  return canSkip ? next() : bodySizeLimit(context, next);
};

/** Parses the body as JSON regardless of content type, because curl does not send a JSON content type by default. */
export async function readJson({ req }: Context): Promise<unknown> {
  const text = await req.text();
  if (text.trim() === '') throw new RequestError(400, 'the request has no body; expected JSON');
  try {
    return parseJson(text);
  } catch (error) {
    throw new RequestError(400, `the request body is not valid JSON: ${toErrorMessage(error)}`);
  }
}
