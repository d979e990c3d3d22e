/** The parts of HAProxy's configuration language that are known to be compatible with runtime updates. */

function toWordSet(words: string): ReadonlySet<string> {
  return new Set(words.trim().split(/\s+/));
}

/** Sections without backend servers. `server` lines in `peers` and `ring` have a different meaning. */
export const OTHER_SECTIONS = toWordSet(`
  acme cache crt-store fcgi-app frontend global http-errors log-forward log-profile mailers peers program resolvers ring
  traces userlist
`);

/**
 * Directives that treat a server the same whether it was declared in the file or added through the socket.
 * Counterexamples include `dynamic-cookie-key`, `force-persist`, `load-server-state-from-file` and `server-template`.
 */
export const NEUTRAL_DIRECTIVES = toWordSet(`
  acl backlog bind capture clitcpka-cnt clitcpka-idle clitcpka-intvl compression cookie declare default_backend
  description enabled error-log-format errorfile errorfiles errorloc errorloc302 errorloc303 filter fullconn hash-type
  http-after-response http-check http-error http-request http-response http-reuse http-send-name-header id log log-format
  log-format-sd log-tag max-keep-alive-queue maxconn monitor monitor-uri rate-limit redirect retries retry-on source
  srvtcpka-cnt srvtcpka-idle srvtcpka-intvl stats stick stick-table tcp-check tcp-request tcp-response timeout
  unique-id-format unique-id-header use-server use_backend
`);

/**
 * The equivalent list for `option`. It excludes `persist`, which would send requests to a removed server that has not
 * been deleted yet.
 */
export const NEUTRAL_OPTIONS = toWordSet(`
  abortonclose checkcache clitcpka contstats dontlog-normal dontlognull forwarded forwardfor http-buffer-request
  http-ignore-probes http-keep-alive http-no-delay http-pretend-keepalive http-server-close httpchk httpclose httplog
  httpslog idle-close-on-response independent-streams ldap-check log-health-checks log-separate-errors logasap
  mysql-check nolinger originalto pgsql-check prefer-last-server redis-check redispatch smtpchk socket-stats splice-auto
  splice-request splice-response srvtcpka ssl-hello-chk tcp-check tcp-smart-accept tcp-smart-connect tcpka tcplog
`);

/** All other algorithms depend on server order or numeric IDs, which a reload reassigns. */
export const UNORDERED_ALGORITHMS = toWordSet('leastconn random roundrobin');

/** Sample fetches for values that cannot be set through the socket. */
export const LOAD_TIME_FETCHES = /\bsrv_(?:id|iweight)\b/;
