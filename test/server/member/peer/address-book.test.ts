import { describe, expect, it } from 'vitest';
import { AddressBook, ANNOUNCEMENT_TTL_MS } from '../../../../server/member/peer/address-book.ts';

const [SELF, KNOWN, UNKNOWN] = [1n, 2n, 9n];
const peerAddress = (id: bigint, name: string) => ({ id, peerUrls: [`http://${name}:2380`] });

function createBook(unknownMax = 2): AddressBook {
  const book = new AddressBook(SELF, unknownMax);
  book.setMembers([peerAddress(SELF, 'self'), peerAddress(KNOWN, 'known')], new Set());
  return book;
}

const findUrls = (book: AddressBook, id: bigint) => book.addresses.find((address) => address.id === id)?.peerUrls;

describe('AddressBook', () => {
  it('keeps the announced URLs of an unknown member while it stays in contact', () => {
    const book = createBook();
    expect(book.recordAnnouncement(UNKNOWN, ['http://new:2380'], 0)).toBe(true);
    expect(findUrls(book, UNKNOWN)).toEqual(['http://new:2380']);
    expect(book.recordAnnouncement(UNKNOWN, ['http://new:2380'], 5_000)).toBe(false);
    expect(book.expire(5_000 + ANNOUNCEMENT_TTL_MS)).toBe(false);
    expect(book.expire(5_001 + ANNOUNCEMENT_TTL_MS)).toBe(true);
    expect(findUrls(book, UNKNOWN)).toBeUndefined();
  });

  it('lists membership URLs before announced URLs', () => {
    const book = createBook();
    book.recordAnnouncement(KNOWN, ['http://moved:2380', 'http://known:2380'], 0);
    expect(findUrls(book, KNOWN)).toEqual(['http://known:2380', 'http://moved:2380']);
    book.setMembers([peerAddress(KNOWN, 'moved')], new Set());
    expect(findUrls(book, KNOWN)).toEqual(['http://moved:2380', 'http://known:2380']);
    book.expire(ANNOUNCEMENT_TTL_MS + 1);
    expect(findUrls(book, KNOWN)).toEqual(['http://moved:2380']);
  });

  it('keeps an unknown member that joins and drops a removed member', () => {
    const book = createBook();
    book.recordAnnouncement(UNKNOWN, ['http://new:2380'], 0);
    book.setMembers([peerAddress(SELF, 'self'), peerAddress(UNKNOWN, 'new')], new Set([KNOWN]));
    expect(book.addresses.map(({ id }) => id)).toEqual([SELF, UNKNOWN]);
    expect(book.recordAnnouncement(KNOWN, ['http://known:2380'], 0)).toBe(false);
    book.recordAnnouncement(7n, ['http://ghost:2380'], 0);
    book.setMembers([peerAddress(SELF, 'self')], new Set([KNOWN, 7n, UNKNOWN]));
    expect(book.addresses).toEqual([peerAddress(SELF, 'self')]);
  });

  it('ignores unknown members beyond the limit and announcements about the local member', () => {
    const book = createBook(2);
    for (const id of [7n, 8n]) expect(book.recordAnnouncement(id, ['http://x:1'], 0)).toBe(true);
    expect(book.recordAnnouncement(UNKNOWN, ['http://x:1'], 0)).toBe(false);
    expect(book.recordAnnouncement(KNOWN, ['http://x:1'], 0)).toBe(true);
    expect(book.recordAnnouncement(SELF, ['http://x:1'], 0)).toBe(false);
    expect(book.recordAnnouncement(7n, [], 0)).toBe(false);
    expect(findUrls(book, UNKNOWN)).toBeUndefined();
    expect(findUrls(book, SELF)).toEqual(['http://self:2380']);
  });
});
