/**
 * Allocates free TCP ports that are never used as source ports for outgoing connections. Otherwise, a member dialing a
 * stopped server could be assigned that server's port and connect to itself.
 */
export { findFreePort as steadyPort } from '../../lib/net/free-port.ts';
