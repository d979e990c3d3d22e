/**
 * If an instance drops any request but the first on a client's connection, HAProxy before 3.0 closes that connection silently.
 * A browser then repeats the request on each of its other connections. These versions therefore pass every unsafe request to
 * themselves over a new loopback connection, where it is the first, and so gets 502, a log line and a count.
 */
import { readDescriptorLimit } from '../../../lib/host/descriptor-limit.ts';
import { isAtLeast } from '../common/build.ts';
import { type TemplateOptions, toSeconds } from '../common/setup.ts';
import { GLOBAL, type IncludeTexts } from '../includes/include-files.ts';

/** Marks the connections that start with a PROXY header, which carries the client's address and the port that it used. */
const OWN_ADDRESS = '127.0.82.79';
/** The second pass would describe the loopback connection. */
const CONNECTION_FETCHES = /[\s[(](?:ssl_[cf]|fc_|so_(?:id|name)|http_first_req)|%ssl/;
/** The most common of them, in a condition or an ACL, has an equivalent that holds in both passes. */
const TLS_TEST = String.raw`([ \t])ssl_fc([ \t]*(?:[}#\r\n]|$))`;
/** The template's `fd-hard-limit`. */
export const DESCRIPTORS_MAX = 100_000;

const readsConnection = (include: string): boolean =>
  CONNECTION_FETCHES.test(include.replace(/(?:^|\s)#.*/g, '').replaceAll(new RegExp(TLS_TEST, 'g'), '$1$2'));

/**
 * Returns the number of connections from which requests take no second pass, or 0 if none may. That pass needs a connection of
 * its own, so HAProxy would deadlock once every connection waited for one. Unless `maxconn` is set, HAProxy allows half as many
 * connections as descriptors.
 */
export function findSecondPassLimit(texts: IncludeTexts): number {
  if (texts.entries().some(([name, text]) => name !== GLOBAL && readsConnection(text))) return 0;
  const readSetting = (name: string): number | undefined =>
    Number(new RegExp(String.raw`^[ \t]*${name}[ \t]+(\d+)`, 'm').exec(texts.get(GLOBAL) ?? '')?.[1]) || undefined;
  const descriptors =
    readSetting('(?:fd-hard-limit|ulimit-n)') ?? Math.min(readDescriptorLimit() || DESCRIPTORS_MAX, DESCRIPTORS_MAX);
  return Math.floor((readSetting('maxconn') ?? descriptors / 2) / 2);
}

export interface FreshConnections {
  readonly connectionRule: string;
  /** These precede all other request rules, which the second pass applies. */
  readonly requestRules: string;
  readonly selection: string;
  /** Writes the include file that is the dot. */
  readonly include: string;
  readonly backend: string;
}

export function formatFreshConnections({ build, isCopy, httpPort, httpsPort }: TemplateOptions): FreshConnections {
  // A copy's own directives may read the connection. Only Linux answers on the whole loopback range.
  const isUsed = !isAtLeast(build, '3.0') && !isCopy && process.platform === 'linux';
  const mayPass = '!{ http_first_req } !grpc { fe_conn lt {{.}} }';
  // An old worker of these versions never closes its idle connections, so it passes any request on them to the current worker.
  const stale = isAtLeast(build, '2.4') ? '' : ` || ${mayPass} { stopping }`;
  const wrap = (text: string): string => (isUsed ? `{{with .SecondPassLimit}}${text}{{end}}` : '');
  return {
    connectionRule: wrap(`
  tcp-request connection expect-proxy layer4 if { dst ${OWN_ADDRESS} } { src 127.0.0.0/8 }`),
    // gRPC needs HTTP/2 throughout.
    requestRules: wrap(`
  acl at_risk var(txn.at_risk) -m found
  acl grpc req.hdr(content-type) -m reg '^application/grpc($|[+;])'
  http-request set-var(txn.at_risk) int(1) if ${mayPass} !{ method GET HEAD OPTIONS }${stale}
  http-request allow if at_risk
  acl over_tls dst_port ${httpsPort}`),
    selection: wrap(`
  use_backend fresh_connection if at_risk`),
    include: isUsed
      ? `{{if $.SecondPassLimit}}{{regexReplaceAll ${JSON.stringify(TLS_TEST)} . "\${1}dst_port ${httpsPort}\${2}"}}{{else}}{{.}}{{end}}`
      : '{{.}}',
    // The second pass applies the route's timeouts, and writes the log line. If it cannot be reached, as during a stop, the
    // client's connection is closed like an idle one.
    backend: wrap(`

backend fresh_connection
  option abortonclose
  retries 1
  errorfile 503 /dev/null
  timeout server ${toSeconds(Number.POSITIVE_INFINITY)}
  timeout tunnel ${toSeconds(Number.POSITIVE_INFINITY)}
  http-response set-log-level silent
  server self ${OWN_ADDRESS}:${httpPort} send-proxy-v2 observe none`),
  };
}
