/**
 * Generates request IDs that are unique across members and restarts without coordination, using the scheme from etcd's
 * idutil.
 */

const SUFFIX_BITS = 48;
const COUNT_BITS = 8n;

/**
 * An ID has 64 bits: the low 16 bits of the member ID, then a 48-bit counter seeded with the low 40 bits of the start
 * time in milliseconds. Two runs of a member collide only if the earlier run averaged more than 256 IDs per
 * millisecond.
 */
export class IdGenerator {
  readonly #prefix: bigint;
  #suffix: bigint;

  constructor(memberId: bigint, nowMs: number) {
    this.#prefix = BigInt.asUintN(16, memberId) << BigInt(SUFFIX_BITS);
    this.#suffix = BigInt.asUintN(SUFFIX_BITS, BigInt(Math.floor(nowMs)) << COUNT_BITS);
  }

  next(): bigint {
    this.#suffix = BigInt.asUintN(SUFFIX_BITS, this.#suffix + 1n);
    return this.#prefix | this.#suffix;
  }
}
