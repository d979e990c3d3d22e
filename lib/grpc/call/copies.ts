/**
 * One response that is sent several times, each time with another value in one 64-bit field (the id of a watch), so
 * that it is encoded only once.
 */

export class Copies<Res extends object = object> {
  /** Shared with other copies, possibly on other streams: must not change after it is sent. */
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
