/**
 * A response that is encoded once and sent multiple times, each time with a different value in one 64-bit field (the
 * watch ID).
 */

export class FanOutResponse<Res extends object = object> {
  /** Shared with other copies, possibly on other streams, so it must not be mutated after it is sent. */
  readonly response: Res;
  readonly field: keyof Res & string;
  /** The response is sent once for each value. Never empty. */
  readonly values: readonly bigint[];

  constructor(response: Res, field: keyof Res & string, values: readonly bigint[]) {
    this.response = response;
    this.field = field;
    this.values = values;
  }
}
