/**
 * Free TCP ports that are never used for outgoing connections. Otherwise a member that dials a stopped server could get
 * that server's port as its own and connect to itself.
 */
export { freePort as steadyPort } from '../../lib/host/free-port.ts';
