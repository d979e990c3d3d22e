/**
 * If an instance drops any request but the first on a client's connection, HAProxy before 3.0 closes that connection silently.
 * A browser then repeats the request on each of its other connections. These versions therefore pass every unsafe request to
 * themselves over a new loopback connection, where it is the first, and so gets 502, a log line and a count.
 */
import { isAtLeast } from '../common/build.ts';
import { type TemplateOptions, toSeconds } from '../common/setup.ts';
import { GLOBAL, type IncludeTexts } from '../includes/include-files.ts';
import { findConnectionLimit } from './connection-limit.ts';

/** Marks the connections that start with a PROXY header, which carries the client's address and the port that it used. */
const OWN_ADDRESS = '127.0.82.79';
/** The second pass would describe the loopback connection. */
const CONNECTION_FETCHES = /[\s[(](?:ssl_[cf]|fc_|so_(?:id|name)|http_first_req)|%ssl/;
/** The most common of them, in a condition or an ACL, has an equivalent that holds in both passes. */
const TLS_TEST = String.raw`([ \t])ssl_fc([ \t]*(?:[}#\r\n]|$))`;

const readsConnection = (include: string): boolean =>
  CONNECTION_FETCHES.test(include.replace(/(?:^|\s)#.*/g, '').replaceAll(new RegExp(TLS_TEST, 'g'), '$1$2'));

/** The second pass needs a connection and two descriptors of its own, so it is skipped from either of these counts. */
export type SecondPassLimits = {
  readonly connections: number;
  /** One HTTP/2 connection can ask for a hundred. */
  readonly passes: number;
};

/** Returns false if no request may take it. */
export function findSecondPassLimits(texts: IncludeTexts): SecondPassLimits | false {
  if (texts.entries().some(([name, text]) => name !== GLOBAL && readsConnection(text))) return false;
  const maxconn = findConnectionLimit(texts.get(GLOBAL) ?? '');
  return maxconn >= 8 && { connections: Math.floor(maxconn / 2), passes: Math.floor(maxconn / 8) };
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

export function formatFreshConnections(options: TemplateOptions): FreshConnections {
  const { build, isCopy, httpPort, httpsPort, proxyProtocolPeers } = options;
  // A copy's own directives may read the connection. Only Linux answers on the whole loopback range.
  const isUsed = !isAtLeast(build, '3.0') && !isCopy && process.platform === 'linux';
  const mayPass =
    '!{ http_first_req } !grpc { fe_conn lt {{.Connections}} } { be_conn(fresh_connection) lt {{.Passes}} }';
  // A worker that is stopping may have nobody to connect to, so it serves its last requests itself. Before 2.4, it would do that
  // with its old routes for over a minute, so it passes them all to the current worker.
  const whileStopping = isAtLeast(build, '2.4') ? ' !{ stopping }' : ` || ${mayPass} { stopping }`;
  // A PROXY header names the port of the load balancer in front.
  const ownPort = proxyProtocolPeers.length > 0 ? `\n  http-request set-dst-port int(${httpsPort}) if { ssl_fc }` : '';
  const wrap = (text: string): string => (isUsed ? `{{with .SecondPassLimits}}${text}{{end}}` : '');
  return {
    connectionRule: wrap(`
  tcp-request connection expect-proxy layer4 if { dst ${OWN_ADDRESS} } { src 127.0.0.0/8 }`),
    // gRPC needs HTTP/2 throughout.
    requestRules: wrap(`${ownPort}
  acl at_risk var(txn.at_risk) -m found
  acl grpc req.hdr(content-type) -m reg '^application/grpc($|[+;])'
  http-request set-var(txn.at_risk) int(1) if ${mayPass} !{ method GET HEAD OPTIONS }${whileStopping}
  http-request allow if at_risk
  acl over_tls dst_port ${httpsPort}`),
    selection: wrap(`
  use_backend fresh_connection if at_risk`),
    include: isUsed
      ? `{{if $.SecondPassLimits}}{{regexReplaceAll ${JSON.stringify(TLS_TEST)} . "\${1}dst_port ${httpsPort}\${2}"}}{{else}}{{.}}{{end}}`
      : '{{.}}',
    // The second pass applies the route's timeouts, and writes the log line. If it cannot be reached, the client's
    // connection is closed like an idle one.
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
