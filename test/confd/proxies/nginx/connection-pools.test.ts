import { expect, it } from 'vitest';
import { choosePoolSize } from '../../../../confd/proxies/nginx/connection-pools.ts';

const COUNTS = [0, 1, 10, 256, 257, 4_000, 10_000];

it("leaves two thirds of the main file's connections to requests", () => {
  const sizes = COUNTS.map((count) => choosePoolSize(count, 'events {\n worker_connections 768;\n}'));
  expect(sizes).toEqual([256, 256, 16, 1, 0, 0, 0]);
  expect(choosePoolSize(1, 'events {}')).toBe(128);
});

it('bounds the memory of the pools without a main file', () => {
  expect(COUNTS.map((count) => choosePoolSize(count, undefined))).toEqual([512, 512, 512, 256, 128, 16, 16]);
});
