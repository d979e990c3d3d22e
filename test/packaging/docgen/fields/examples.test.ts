/** The schemas and the parsers accept every service file and resource file that the project shows or ships. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { expect, it } from 'vitest';
import { parseToml } from '../../../../lib/formats/toml.ts';
import { parseDefinitionsWithSchema, parseResourcesWithSchema, validateResource } from './schemas.ts';

interface Example {
  readonly source: string;
  /** The file extension, without the dot. */
  readonly format: string;
  readonly text: string;
}

/** Code blocks, here-documents, and the files in a ConfigMap. */
const EMBEDDINGS = [
  /^(?<indent> *)```(?<format>toml|yaml|json)\n(?<text>.*?)^\k<indent>```$/gms,
  /^(?<indent> *)cat > \S+\.(?<format>toml|ya?ml|json) <<'?(?<end>\w+)'?\n(?<text>.*?)^ *\k<end>$/gms,
  /^(?<indent> +)\S+\.(?<format>toml): \|\n(?<text>(?:\k<indent> .*\n|\n)+)/gm,
];
const RESOURCE = /^\s*\[+template\]/m;
const RELOAD_FRAGMENT = /^\s*(?:reload|exec|check)_\w+ =/m;
const SERVICE = /^(?=.*^\s*(?:\[+services?\]|\{?\s*"services?":|services?:))(?=.*\bport"?\s*[:=])/ms;
/** Compose files also have `services`. */
const COMPOSE = /^\s+(?:image|build):/m;

function findExamples(source: string): Example[] {
  const text = readFileSync(source, 'utf8');
  const embedded = EMBEDDINGS.flatMap((pattern) => [...text.matchAll(pattern)]).map(({ groups }) => ({
    source,
    format: groups!.format!,
    text: groups!.text!,
  }));
  const isDocument = embedded.length === 0 && !/\.(?:md|sh)$/.test(source);
  return isDocument ? [{ source, format: extname(source).slice(1), text }] : embedded;
}

const paths = ['README.md', 'docs', 'packaging', 'examples'];
const sources = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', ...paths], {
  encoding: 'utf8',
})
  .split('\n')
  .filter((path) => /\.(?:md|sh|toml|ya?ml|json)$/.test(path));
const examples = sources.flatMap(findExamples);
const services = examples.filter(({ text }) => SERVICE.test(text) && !COMPOSE.test(text));
const resources = examples.filter(({ format, text }) => format === 'toml' && RESOURCE.test(text));
const fragments = examples.filter(
  ({ format, text }) => format === 'toml' && !RESOURCE.test(text) && RELOAD_FRAGMENT.test(text),
);

it('finds every example that has a TOML table header', () => {
  const header = /^ *\[+(?:template|services?)\]/gm;
  const count = (texts: string[]): number => texts.join('\n').match(header)?.length ?? 0;
  const found = count([...services, ...resources].map(({ text }) => text));
  expect(found).toBeGreaterThan(10);
  expect(found).toBe(count(sources.map((source) => readFileSync(source, 'utf8'))));
});

it.each(services)('accepts the service file in $source', ({ format, text }) => {
  expect(parseDefinitionsWithSchema(`example.${format}`, text).errors).toEqual([]);
});

it.each(resources)('accepts the resource file in $source', ({ text }) => {
  parseResourcesWithSchema('example.toml', text, {
    templateDir: '/',
    prefix: '',
    prefixMode: 'replace',
    preview: true,
  });
  expect(validateResource(parseToml(text))).toBe('fits');
});

it('accepts the examples that show only some fields of a resource', () => {
  for (const { text } of fragments) {
    expect(validateResource({ template: { src: 'a', dest: 'b', ...parseToml(text) } }), text).toBe('fits');
  }
});
