import { describe, expect, it } from 'vitest';
import { expected } from './expected.ts';
import { render } from './render.ts';

describe.each(Object.entries(expected))('Go templates: %s', (_subject, cases) => {
  it.each(cases)('render %j', (template, output) => {
    expect(render(template)).toBe(output);
  });
});
