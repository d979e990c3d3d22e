/** Free ports, chosen as in benchmarks: outgoing connections never take one before or while a server uses it. */
export { steadyPort as freePort } from '../../bench/support/ports.ts';
