/** Interprets the CA's errors (RFC 8555, section 6.7). */
import { AcmeError, type AcmeErrorKind } from './authority.ts';
import { parseObject, toArray, toObject } from './json.ts';
import type { HttpResponse } from './transport.ts';

export const TEXT_LENGTH_MAX = 600;
const SUBPROBLEMS_MAX = 3;
const TYPE_PREFIX = 'urn:ietf:params:acme:error:';
const TEMPORARY_TYPES = new Set(['badNonce', 'conflict', 'orderNotReady', 'serverInternal']);

/** An error response. */
export class ProblemError extends AcmeError {
  /** Without the ACME prefix, such as `badNonce`. */
  readonly type: string | undefined;

  constructor({ status, body }: HttpResponse, retryAfterMs: number | undefined) {
    const problem = parseObject(body);
    const type = readType(problem.type);
    const description = describeProblem(problem);
    const message = `the CA responded with status ${status}${description === undefined ? '' : `: ${description}`}`;
    super(classify(status, type), message, retryAfterMs);
    this.type = type;
  }
}

export function isProblem(error: unknown, type: string): boolean {
  return error instanceof ProblemError && error.type === type;
}

/** Makes text from the CA safe for logs, terminals and stored records. */
export function cleanText(text: string): string {
  const line = text.replace(/[\p{C}\s]+/gu, ' ').trim();
  return line.length <= TEXT_LENGTH_MAX ? line : `${line.slice(0, TEXT_LENGTH_MAX - 3).replace(/\p{Cs}$/u, '')}...`;
}

export function describeProblem(value: unknown): string | undefined {
  const problems = [value, ...toArray(toObject(value).subproblems).slice(0, SUBPROBLEMS_MAX)];
  const descriptions = new Set(problems.map(describeOne).filter((text) => text !== ''));
  return cleanText([...descriptions].join('; ')) || undefined;
}

function describeOne(value: unknown): string {
  const problem = toObject(value);
  const type = readType(problem.type);
  const parts = [problem.detail ?? problem.title, type && `(${type})`];
  if (type === 'userActionRequired' && typeof problem.instance === 'string') parts.push(`see ${problem.instance}`);
  return parts.filter((part) => typeof part === 'string' && part !== '').join(' ');
}

function readType(type: unknown): string | undefined {
  return typeof type === 'string' && type.startsWith(TYPE_PREFIX) ? type.slice(TYPE_PREFIX.length) : undefined;
}

function classify(status: number, type: string | undefined): AcmeErrorKind {
  // Whatever its type, a 503 concerns the whole service.
  if (status < 400 || status === 408 || status > 500) return 'unavailable';
  if (status === 429 || type === 'rateLimited') return 'rate-limited';
  if (status === 500) return type === undefined ? 'unavailable' : 'failed';
  return type !== undefined && TEMPORARY_TYPES.has(type) ? 'failed' : 'rejected';
}
