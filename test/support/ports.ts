/**
 * Allocates free ports the same way as the benchmarks, so that an outgoing connection never takes one before or while a
 * server uses it.
 */
export { steadyPort as freePort } from '../../bench/support/ports.ts';
