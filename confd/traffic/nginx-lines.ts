/** Parses the lines of nginx's `roster_counts` format. Hand-written configurations contain it too, so it must not change. */
import type { FailureKind } from '../../model/traffic/records.ts';
import { CANCELED_STATUS, type LoggedAttempt, type LoggedRequest, resolveCancellation } from './logged-request.ts';

/**
 * The route, status and duration, and the attempts' addresses, statuses, bytes sent and times until the header. The
 * built-in template adds whether the response was finished.
 */
const LINE = /^([^|]*)\|([1-5]\d\d)\|(\d{1,9}\.\d+)\|([^|]*)\|([^|]*)\|([^|]*)\|([^|]*)(?:\|(OK|-?))?$/;
/** The second one marks an internal redirect. */
const SEPARATOR = /, | : /;

const SWITCHING_PROTOCOLS = 101;

const splitList = (list: string): string[] => (list.includes(' ') ? list.split(SEPARATOR) : [list]);

export function parseNginxLine(line: string): LoggedRequest | undefined {
  const fields = LINE.exec(line);
  if (fields === null) return undefined;
  const [statuses, sent, headerTimes] = [splitList(fields[5]!), splitList(fields[6]!), splitList(fields[7]!)];
  const attempts: LoggedAttempt[] = [];
  const endpoints = splitList(fields[4]!);
  for (const [at, endpoint] of endpoints.entries()) {
    const status = Number(statuses[at]);
    if (status > 0) attempts.push({ endpoint, failure: classify(status, sent[at], headerTimes[at]) });
  }
  const route = fields[1] === '-' ? '' : fields[1]!;
  const request = { route, status: Number(fields[2]), seconds: Number(fields[3]), attempts };
  const isUnanswered = request.status === CANCELED_STATUS && statuses.at(-1) === '-' && endpoints.at(-1) !== '-';
  if (isUnanswered) return resolveCancellation(request, endpoints.at(-1));
  const last = attempts.at(-1);
  const isUnfinished = (fields[8] ?? 'OK') !== 'OK' && request.status !== SWITCHING_PROTOCOLS;
  return isUnfinished && last !== undefined && !last.failure ? { ...request, unfinishedAt: last.endpoint } : request;
}

/** Without a response header, the status is nginx's own. */
function classify(status: number, sent: string | undefined, headerTime: string | undefined): FailureKind | undefined {
  if (status < 500) return undefined;
  if (headerTime !== '-') return 'status';
  return sent === '0' ? 'connection' : 'response';
}
