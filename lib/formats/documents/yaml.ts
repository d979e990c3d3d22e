/** Reads every document of a YAML file. */
import { parseYaml, type YamlOptions } from '../yaml.ts';
import type { DocumentNode, SourceDocument } from './document.ts';

const VERBATIM_OPTIONS = {
  schema: 'failsafe',
  merge: true,
  isPlainData: true,
  customTags: ['null'],
} satisfies YamlOptions;

const implicitTag = (name: string, test: RegExp, resolve: (text: string) => string) => ({
  tag: `tag:yaml.org,2002:${name}`,
  default: true,
  test,
  resolve,
});

/** The values that a Spring application gets from SnakeYAML: `off` is `false`, `010` is `8`, and `1.10` is `1.1`. */
const SPRING_OPTIONS: YamlOptions = {
  ...VERBATIM_OPTIONS,
  customTags: [
    'null',
    implicitTag('bool', /^(?:[Yy]es|YES|[Tt]rue|TRUE|[Oo]n|ON)$/, () => 'true'),
    implicitTag('bool', /^(?:[Nn]o|NO|[Ff]alse|FALSE|[Oo]ff|OFF)$/, () => 'false'),
    implicitTag(
      'int',
      /^[-+]?(?:0b_*[01][01_]*|0_*[0-7][0-7_]*|0|[1-9][\d_]*(?::[0-5]?\d)*|0x_*[\da-fA-F][\da-fA-F_]*)$/,
      formatInteger,
    ),
    implicitTag(
      'float',
      /^[-+]?(?:(?:\d[\d_]*\.[\d_]*|\._*\d[\d_]*)(?:[eE][-+]?\d+)?|\d[\d_]*[eE][-+]?\d+)$/,
      formatDouble,
    ),
  ],
};

/** @throws FormatError */
export function parseYamlDocuments(text: string, isSpring: boolean): SourceDocument[] {
  return Array.from(parseYaml(text, isSpring ? SPRING_OPTIONS : VERBATIM_OPTIONS), ({ data, line }) => ({
    root: toDocumentNode(data),
    line,
  }));
}

function toDocumentNode(data: unknown): DocumentNode {
  if (data === null || typeof data === 'string') return data;
  if (Array.isArray(data)) return data.map(toDocumentNode);
  return new Map(Object.entries(data as object).map(([name, child]) => [name, toDocumentNode(child)]));
}

function formatInteger(text: string): string {
  const digits = text.replace(/[-+_]/g, '').replace(/^0(?=\d)/, '0o');
  const magnitude = digits.split(':').reduce((sum, part) => sum * 60n + BigInt(part), 0n);
  return String(text.startsWith('-') ? -magnitude : magnitude);
}

/**
 * Like Java's `Double.toString`, except that a value that overflows, such as the commit hash `12e4567`, is left
 * unchanged.
 */
function formatDouble(text: string): string {
  const value = Number(text.replaceAll('_', ''));
  if (!Number.isFinite(value)) return text;
  const isDecimal = value === 0 || (Math.abs(value) >= 1e-3 && Math.abs(value) < 1e7);
  const formatted = isDecimal ? String(value) : value.toExponential().replace(/e\+?/, 'E');
  return formatted.includes('.') ? formatted : formatted.replace(/\d+/, '$&.0');
}
