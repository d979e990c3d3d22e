/** Derives the moves of routes from the owner records that one transaction wrote. */
import { isUserChange } from '../records/authors.ts';
import { parseOwnerRecord } from '../routes/owner-record.ts';
import { createEvent, type TimelineChange, type TimelineEvent, toKeyText } from './event.ts';

export function listMoveEvents(transaction: readonly TimelineChange[]): TimelineEvent[] {
  const records = transaction.flatMap((change) => {
    const record = parseOwnerRecord(toKeyText(change.key), change.after ?? change.before ?? '');
    return record === undefined ? [] : { ...record, change };
  });
  return records.flatMap(({ route, service, change }) => {
    if (change.type === 'delete') return [];
    const previous = records.find((each) => each.route === route && each.change.type === 'delete');
    // Load balancers also write these records. Without authors, only a change of owner stands out.
    const isMove =
      change.author.time === undefined ? change.created && previous !== undefined : isUserChange('', change.author);
    const fields = { subject: route, service, ...(previous && { previousService: previous.service }) };
    return isMove ? createEvent('route-moved', change, fields) : [];
  });
}
