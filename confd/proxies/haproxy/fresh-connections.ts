/**
 * If an instance drops any request but the first on a client's connection, HAProxy before 3.0 closes that connection silently.
 * A browser then repeats the request on each of its other connections. These versions therefore pass every unsafe request to
 * themselves over a new loopback connection, where it is the first, and so gets 502, a log line and a count.
 */
import { isAtLeast } from '../common/build.ts';
import { type TemplateOptions, toSeconds } from '../common/setup.ts';

/** Marks the connections that start with a PROXY header, which carries the client's address and the port that it used. */
const OWN_ADDRESS = '127.0.82.79';
/** The second pass would describe the loopback connection. */
const CONNECTION_FETCHES = /\b(?:ssl_[cf]|fc_|so_(?:id|name)|http_first_req)/;
/** The most common of them has an equivalent that holds in both passes. */
const TLS_CONDITION = String.raw`\{[ \t]+ssl_fc[ \t]+\}`;

export const readsConnection = (include: string): boolean =>
  CONNECTION_FETCHES.test(include.replaceAll(new RegExp(TLS_CONDITION, 'g'), ''));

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
  // An old worker of these versions never closes its idle connections, so it passes their last request to the current worker. If
  // there is none, it closes the connection. Later versions close idle connections, and serve such a request themselves.
  const keepsIdleClients = !isAtLeast(build, '2.4');
  const wrap = (text: string): string => (isUsed ? `{{if not .ReadsConnection}}${text}{{end}}` : '');
  return {
    connectionRule: wrap(`
  tcp-request connection expect-proxy layer4 if { dst ${OWN_ADDRESS} } { src 127.0.0.0/8 }`),
    // gRPC needs HTTP/2 throughout.
    requestRules: wrap(`
  acl at_risk var(txn.at_risk) -m found
  acl grpc req.hdr(content-type) -m beg application/grpc
  http-request set-var(txn.at_risk) int(1) if !{ http_first_req } !grpc ${keepsIdleClients ? '{ stopping } || !{ http_first_req } !grpc' : '!{ stopping }'} !{ method GET HEAD OPTIONS }
  http-request allow if at_risk
  acl over_tls dst_port ${httpsPort}`),
    selection: wrap(`
  use_backend fresh_connection if at_risk`),
    include: isUsed ? `{{regexReplaceAll ${JSON.stringify(TLS_CONDITION)} . "{ dst_port ${httpsPort} }"}}` : '{{.}}',
    // The second pass applies the route's timeouts, and writes the log line.
    backend: wrap(`

backend fresh_connection
  option abortonclose${keepsIdleClients ? '\n  errorfile 503 /dev/null' : ''}
  timeout server ${toSeconds(Number.POSITIVE_INFINITY)}
  timeout tunnel ${toSeconds(Number.POSITIVE_INFINITY)}
  http-response set-log-level silent
  server self ${OWN_ADDRESS}:${httpPort} send-proxy-v2 observe none`),
  };
}
