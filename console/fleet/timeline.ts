/** The live timeline of the fleet or of one service, as `rosterctl events` prints it. */
import { useEffect, useState } from 'preact/hooks';
import { computeFollowDelayMs, type Timeline, TimelineReader } from '../../model/events/reader.ts';
import { revision } from '../store/live.ts';
import { ConsoleHistoryStore } from './history-store.ts';
import { roots } from './services.ts';

const LIMITS = { scanned: 2_000, records: 500, bytes: 2 * 1024 * 1024 };

export interface LiveTimeline extends Timeline {
  /** After a failure, the events are those of the last successful read. */
  readonly state: 'reading' | 'ready' | 'failed';
  /** When the store's history begins, in Unix milliseconds. */
  readonly startMs?: number | undefined;
}

const UNREAD: LiveTimeline = { state: 'reading', events: [], unreadable: [], omissions: [] };

export function useTimeline(service?: string): LiveTimeline {
  const [timeline, setTimeline] = useState(UNREAD);
  const layouts = roots.value;
  useEffect(() => {
    setTimeline(UNREAD);
    return followTimeline(service, layouts, setTimeline);
  }, [service, layouts]);
  return timeline;
}

function followTimeline(
  service: string | undefined,
  layouts: readonly string[],
  onChange: (timeline: LiveTimeline) => void,
): () => void {
  const store = new ConsoleHistoryStore();
  const createReader = () => new TimelineReader(store, { service, roots: layouts, limits: LIMITS });
  let [reader, timeline, readUpTo] = [createReader(), UNREAD, 0];
  let [isBusy, isStopped] = [false, false];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const read = async (): Promise<void> => {
    const { first, last, startMs } = await store.readBounds();
    // After a restore, or a compaction past the last read, the events so far are not what the store knows.
    if (last < readUpTo || first > readUpTo + 1) [reader, readUpTo] = [createReader(), first - 1];
    timeline = { ...(await reader.read(readUpTo + 1, last)), state: 'ready', startMs };
    readUpTo = last;
  };
  const update = async (): Promise<void> => {
    if (isBusy) return;
    isBusy = true;
    const [startedMs, seen] = [performance.now(), revision.peek()];
    await read().catch(() => {
      timeline = { ...timeline, state: 'failed' };
    });
    if (isStopped) return;
    onChange(timeline);
    timer = setTimeout(
      () => {
        isBusy = false;
        if (timeline.state === 'failed' || revision.peek() !== seen) void update();
      },
      computeFollowDelayMs(performance.now() - startedMs),
    );
  };
  const unsubscribe = revision.subscribe(() => void update());
  return () => {
    isStopped = true;
    clearTimeout(timer);
    unsubscribe();
  };
}
