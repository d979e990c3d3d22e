import type { NameLookups } from '../../lib/go-template/function.ts';
import type { ServiceSource } from '../../lib/go-template/services.ts';
import type { KeyPair } from '../keys/reader.ts';

/** What a render can use besides the keys. */
export interface RenderMoment {
  readonly names: NameLookups;
  readonly services?: ServiceSource | undefined;
  readonly now: Date;
  /** With `for_each`, the pair of this file, which is the initial context of the template. */
  readonly item?: KeyPair | undefined;
}
