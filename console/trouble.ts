/**
 * What the bar and the title of the tab say about problems. The model that finds them (fleet/) is loaded after the first
 * screen, which must not wait for it.
 */
import { effect, signal } from '@preact/signals';
import type { Kind } from './fleet/problems.ts';

export interface Trouble {
  /** Problems of each kind that need a person. */
  readonly counts: Readonly<Record<Kind, number>>;
  /** The worst of them in a few words; '' if there is none. */
  readonly title: string;
  /** Whether the store accepts changes, and the time since when it does not; '' if nobody knows. */
  readonly accepts: boolean;
  readonly since: string;
}

export const trouble = signal<Trouble>({
  counts: { store: 0, node: 0, service: 0, file: 0 },
  title: '',
  accepts: true,
  since: '',
});

/** Follows the problems until the returned function is called. */
export function followTrouble(): () => void {
  let over = false;
  let stop = () => {};
  void load().then((follow) => {
    if (!over) stop = follow();
  });
  return () => {
    over = true;
    stop();
  };
}

async function load(): Promise<() => () => void> {
  const [{ counts, followFleet, problems }, { quorum }, { moment }] = await Promise.all([
    import('./fleet/problems.ts'),
    import('./fleet/members.ts'),
    import('./fleet/phrase.ts'),
  ]);
  return () => {
    const leave = followFleet();
    const end = effect(() => {
      const [worst] = problems.value;
      const accepts = quorum.value?.accepts !== false;
      trouble.value = {
        counts: counts.value,
        title: worst?.level === 'bad' ? worst.title : '',
        accepts,
        since: accepts || worst?.since === undefined ? '' : moment(worst.since),
      };
    });
    return () => {
      end();
      leave();
    };
  };
}
