import { describe, expect, it } from 'vitest';
import { findSimilarNames } from '../../../core/util/similar-names.ts';

describe('findSimilarNames()', () => {
  it.each([
    ['gte', ['put', 'get', 'del'], ['get']],
    ['sevre', ['serve', 'version', 'dev'], ['serve']],
    ['endpoint', ['endpoints', 'endpoint-x', 'cert'], ['endpoints', 'endpoint-x']],
    ['GET', ['get'], ['get']],
    ['def', ['defrag', 'del', 'default'], ['del', 'defrag', 'default']],
    ['x', ['xylophone', 'put'], []],
    ['', ['get'], []],
    ['quota-backend-byts', ['quota-backend-bytes'], ['quota-backend-bytes']],
    ['something-else', ['something', 'anything'], []],
  ])('for %j among %j, suggests %j', (word, known, similar) => expect(findSimilarNames(word, known)).toEqual(similar));
});
