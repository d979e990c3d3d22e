import { describe, expect, it } from 'vitest';
import { AddressBook, ANNOUNCED_MS } from '../../../../server/member/peer/address-book.ts';

const [SELF, KNOWN, STRANGER] = [1n, 2n, 9n];
const at = (id: bigint, name: string) => ({ id, peerUrls: [`http://${name}:2380`] });

function bookOf(strangersMax = 2): AddressBook {
  const book = new AddressBook(SELF, strangersMax);
  book.setMembers([at(SELF, 'self'), at(KNOWN, 'known')], new Set());
  return book;
}

const urlsOf = (book: AddressBook, id: bigint) => book.addresses.find((address) => address.id === id)?.peerUrls;

describe('AddressBook', () => {
  it('keeps the announced URLs of an unknown member while it stays in contact', () => {
    const book = bookOf();
    expect(book.heard(STRANGER, ['http://new:2380'], 0)).toBe(true);
    expect(urlsOf(book, STRANGER)).toEqual(['http://new:2380']);
    expect(book.heard(STRANGER, ['http://new:2380'], 5_000)).toBe(false);
    expect(book.expire(5_000 + ANNOUNCED_MS)).toBe(false);
    expect(book.expire(5_001 + ANNOUNCED_MS)).toBe(true);
    expect(urlsOf(book, STRANGER)).toBeUndefined();
  });

  it('lists membership URLs before announced URLs', () => {
    const book = bookOf();
    book.heard(KNOWN, ['http://moved:2380', 'http://known:2380'], 0);
    expect(urlsOf(book, KNOWN)).toEqual(['http://known:2380', 'http://moved:2380']);
    book.setMembers([at(KNOWN, 'moved')], new Set());
    expect(urlsOf(book, KNOWN)).toEqual(['http://moved:2380', 'http://known:2380']);
    book.expire(ANNOUNCED_MS + 1);
    expect(urlsOf(book, KNOWN)).toEqual(['http://moved:2380']);
  });

  it('keeps an unknown member that joins and drops a removed member', () => {
    const book = bookOf();
    book.heard(STRANGER, ['http://new:2380'], 0);
    book.setMembers([at(SELF, 'self'), at(STRANGER, 'new')], new Set([KNOWN]));
    expect(book.addresses.map(({ id }) => id)).toEqual([SELF, STRANGER]);
    expect(book.heard(KNOWN, ['http://known:2380'], 0)).toBe(false);
    book.heard(7n, ['http://ghost:2380'], 0);
    book.setMembers([at(SELF, 'self')], new Set([KNOWN, 7n, STRANGER]));
    expect(book.addresses).toEqual([at(SELF, 'self')]);
  });

  it('ignores unknown members beyond the limit and announcements about the local member', () => {
    const book = bookOf(2);
    for (const id of [7n, 8n]) expect(book.heard(id, ['http://x:1'], 0)).toBe(true);
    expect(book.heard(STRANGER, ['http://x:1'], 0)).toBe(false);
    expect(book.heard(KNOWN, ['http://x:1'], 0)).toBe(true);
    expect(book.heard(SELF, ['http://x:1'], 0)).toBe(false);
    expect(book.heard(7n, [], 0)).toBe(false);
    expect(urlsOf(book, STRANGER)).toBeUndefined();
    expect(urlsOf(book, SELF)).toEqual(['http://self:2380']);
  });
});
