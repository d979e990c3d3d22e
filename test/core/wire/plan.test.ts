import { afterEach, expect, it, vi } from 'vitest';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { bool, message, repeated, uint64 } from '../../../core/wire/schema.ts';

afterEach(() => void vi.unstubAllGlobals());

it.each([true, false])('creates empty messages that do not share arrays (code generation allowed: %s)', (isAllowed) => {
  const type = message('test.Empty', { id: uint64(1), flags: repeated(bool(2)) });
  if (!isAllowed) vi.stubGlobal('Function', undefined);
  const [first, second] = [createDefaultMessage(type), createDefaultMessage(type)];
  vi.unstubAllGlobals();
  expect(first).toEqual({ id: 0n, flags: [] });
  expect(first.flags).not.toBe(second.flags);
});
