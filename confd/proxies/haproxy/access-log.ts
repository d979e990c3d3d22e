/** HAProxy's access log, and the request IDs in it. */
import { REQUEST_ID_HEADER, VALID_REQUEST_ID } from '../common/request-id.ts';
import { logsJson } from '../common/settings.ts';
import type { TemplateOptions } from '../common/setup.ts';
import { CANARY_SUFFIX } from './server-name.ts';

/** HAProxy cuts a line at 1,024 characters by default, which would let a long URL hide the ID or break the JSON. */
export const LINE_CHARS_MAX = 16_384;
/** Escaping can make it six times as long. */
const URI_BYTES_MAX = 2_048;

const ID = 'var(txn.request_id)';
/** Without a position, a condition would hold if any of several values were valid. */
const HEADER_VALUE = `req.fhdr(${REQUEST_ID_HEADER},-1)`;
const HAS_HEADER = `{ ${HEADER_VALUE} -m found }`;
const SET_HEADER = `set-header ${REQUEST_ID_HEADER} %[${ID}]`;
const ADOPT_ID = `http-request set-var(txn.request_id) ${HEADER_VALUE} if { ${HEADER_VALUE} -m reg '^${VALID_REQUEST_ID}$' }`;

/** What `option httplog` stands for. */
const HTTP_LOG =
  '%ci:%cp [%tr] %ft %b/%s %TR/%Tw/%Tc/%Tr/%Ta %ST %B %CC %CS %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq %hr %hs %{+Q}r';

/** Without the flag, a missing value would be printed as a hyphen. */
const quote = (sample: string): string => `%{+Q}[${sample}]`;

const JSON_FIELDS = {
  time: quote('date,utime(%Y-%m-%dT%H:%M:%SZ)'),
  request_id: quote(ID),
  client: quote('src,regsub(^::ffff:,)'),
  method: quote('var(txn.method),json(utf8s)'),
  host: quote('var(txn.host),bytes(0,253),json(utf8s)'),
  uri: quote('var(txn.uri),json(utf8s)'),
  status: '%ST',
  bytes: '%B',
  // HAProxy has only milliseconds.
  duration: '%Ta%[str(e-3)]',
  route: quote('var(txn.route)'),
  instance: quote(`srv_name,field(1,_),regsub(${CANARY_SUFFIX},)`),
  instance_id: quote('srv_name,field(2,_,0)'),
};

const formatJson = (fields: Readonly<Record<string, string>>): string =>
  `{${Object.entries(fields)
    .map(([name, value]) => `"${name}":${value}`)
    .join()}}`;

export function formatTcpLog(options: TemplateOptions): string {
  const { time, client, bytes, instance, instance_id } = JSON_FIELDS;
  const fields = {
    time,
    client,
    bytes,
    duration: '%Tt%[str(e-3)]',
    route: quote('var(sess.route)'),
    instance,
    instance_id,
  };
  if (!options.hasAccessLog) return 'no log';
  return logsJson(options) ? `log-format '${formatJson(fields)}'` : 'option tcplog';
}

export interface AccessLog {
  readonly format: string;
  readonly frontendRules: string;
  /** Precedes a backend's other rules. The dot is the route. */
  readonly routeRule: string;
  /** These surround a backend's include files, which may set the header in their own way. */
  readonly beforeIncludes: string;
  readonly afterIncludes: string;
}

export function formatAccessLog(options: TemplateOptions): AccessLog {
  const { hasAccessLog } = options;
  const isJson = logsJson(options);
  const captures = `
  http-request set-var(txn.method) method,concat()
  http-request set-var(txn.uri) pathq,bytes(0,${URI_BYTES_MAX})`;
  return {
    format: hasAccessLog
      ? `log-format '${isJson ? formatJson(JSON_FIELDS) : `${HTTP_LOG} request_id=${quote(ID)}`}'`
      : 'no log',
    frontendRules: `${isJson ? captures : ''}
  http-request set-var(txn.request_id) uuid()
  ${ADOPT_ID}
  http-request set-var(txn.sent_id) int(1) if ${HAS_HEADER}
  http-request ${SET_HEADER}
  http-after-response ${SET_HEADER} if { ${ID} -m found } !{ res.fhdr(${REQUEST_ID_HEADER}) -m found }`,
    routeRule: isJson ? '\n  http-request set-var(txn.route) str({{.Name}})' : '',
    beforeIncludes: `
  http-request del-header ${REQUEST_ID_HEADER} unless { var(txn.sent_id) -m found }`,
    afterIncludes: `
  ${ADOPT_ID}
  http-request ${SET_HEADER} if { ${ID} -m found } !${HAS_HEADER}`,
  };
}
