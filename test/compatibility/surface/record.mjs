/** `npm run surface`: records the surface of the last released version. */
import { recordLastRelease } from './recorder.ts';

await recordLastRelease();
