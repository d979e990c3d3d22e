/** Functions that build and inspect lists and maps. */
import { type FunctionGroup, inBoth, inEach, inGo, inHandlebars } from './function.ts';

export const LISTS: FunctionGroup = {
  title: 'Lists',
  functions: {
    list: {
      parameters: '[ITEM...]',
      returns: 'list',
      description: 'Collects its arguments in order.',
      example: inBoth('{{toJson (list "a" 1)}}', '["a",1]'),
    },
    seq: {
      parameters: 'FIRST LAST',
      returns: 'list of integers',
      description: 'Counts from `FIRST` to `LAST`, inclusive. Handlebars limits the result to 100,000 numbers.',
      example: inEach('{{range seq 1 3}}{{.}};{{end}}', '{{#seq 1 3}}{{this}};{{/seq}}', '1;2;3;'),
    },
    loop: {
      parameters: '[START] END',
      returns: 'list of integers',
      description: 'Counts from `START`, or 0, up to but not including `END`. It also accepts numeric strings.',
      example: inGo('{{range loop 3}}{{.}};{{end}}', '0;1;2;'),
    },
    len: {
      parameters: 'VALUE',
      returns: 'integer',
      description: 'Returns the number of items in a list or map, or the number of bytes in a string.',
      example: inBoth('{{len (ls "/sites")}}', '2'),
    },
    index: {
      parameters: 'COLLECTION [KEY...]',
      returns: 'any',
      description: `Returns the item at a zero-based position or with a map key. Additional keys descend into nested
        values. Handlebars requires at least one key, and fails the render if it is missing.`,
      example: inBoth('{{index (ls "/sites") 1}}', 'shop'),
    },
    slice: {
      parameters: 'VALUE [INDEX...]',
      returns: 'list or string',
      description: `Returns the part of a list or string from the first index up to, but not including, the second
        index or the end.`,
      example: inGo('{{slice "abcdef" 1 3}}', 'bc'),
    },
    append: {
      parameters: 'LIST ITEM',
      returns: 'list',
      description: 'Returns a copy of the list with the item at the end.',
      example: inGo('{{append (list 1 2) 3}}', '[1 2 3]'),
    },
    reverse: {
      parameters: 'LIST',
      returns: 'list',
      description: `Reverses the order of the items. As in confd, Go templates reverse only lists of strings and
        results of \`sortKVByLength\`, and modify them in place.`,
      example: inBoth('{{join (reverse (ls "/sites")) ","}}', 'shop,docs'),
    },
    sortByLength: {
      parameters: 'LIST',
      returns: 'list of strings',
      description: 'Sorts strings from shortest to longest. Go templates modify the list in place.',
      example: inBoth('{{join (sortByLength (split "ccc,a,bb" ",")) ","}}', 'a,bb,ccc'),
    },
    sortKVByLength: {
      parameters: 'PAIRS',
      returns: 'list of pairs',
      description: 'Sorts pairs from the shortest key to the longest. Go templates modify the list in place.',
      example: inEach(
        '{{range reverse (sortKVByLength (gets "/app/*"))}}{{base .Key}};{{end}}',
        '{{#reverse (sortKVByLength (gets "/app/*"))}}{{base key}};{{/reverse}}',
        'regions;limits;debug;',
      ),
    },
    has: {
      parameters: 'ITEM LIST',
      returns: 'boolean',
      description: 'Tests whether a list includes an item, or text includes a substring.',
      example: inBoth('{{has "shop" (ls "/sites")}}', 'true'),
    },
    in: {
      parameters: 'LIST ITEM',
      returns: 'boolean',
      description: 'Like `has`, but takes the list first.',
      example: inGo('{{in (list 80 443) 443}}', 'true'),
    },
    containsAll: {
      parameters: 'ITEMS LIST',
      returns: 'boolean',
      description: 'Tests whether the list includes every one of the items.',
      example: inGo('{{containsAll (list "a" "c") (list "a" "b")}}', 'false'),
    },
    containsAny: {
      parameters: 'ITEMS LIST',
      returns: 'boolean',
      description: 'Tests whether the list includes at least one of the items.',
      example: inGo('{{containsAny (list "a" "c") (list "a" "b")}}', 'true'),
    },
    containsNone: {
      parameters: 'ITEMS LIST',
      returns: 'boolean',
      description: 'Tests whether the list lacks every one of the items.',
      example: inGo('{{containsNone (list "a" "c") (list "a" "b")}}', 'false'),
    },
    containsNotAll: {
      parameters: 'ITEMS LIST',
      returns: 'boolean',
      description: 'Tests whether the list lacks at least one of the items.',
      example: inGo('{{containsNotAll (list "a" "c") (list "a" "b")}}', 'true'),
    },
  },
};

export const MAPS: FunctionGroup = {
  title: 'Maps',
  functions: {
    map: {
      parameters: '[KEY VALUE...]',
      returns: 'map',
      description: 'Builds a map from alternating keys and values.',
      example: inBoth('{{toJson (map "host" "db" "port" 5432)}}', '{"host":"db","port":5432}'),
    },
    dict: {
      parameters: '[KEY VALUE...]',
      returns: 'map',
      description: "Sprig's name for `map`.",
      example: inGo('{{(dict "port" 80).port}}', '80'),
    },
    hasKey: {
      parameters: 'MAP KEY',
      returns: 'boolean',
      description: 'Tests whether a map has an entry with the key.',
      example: inGo('{{hasKey (dict "port" 80) "host"}}', 'false'),
    },
    keys: {
      parameters: 'MAP',
      returns: 'list of strings',
      description: "Returns a map's keys in sorted order.",
      example: inGo('{{keys (dict "b" 1 "a" 2)}}', '[a b]'),
    },
    values: {
      parameters: 'MAP',
      returns: 'list',
      description: "Returns a map's values, sorted by key.",
      example: inGo('{{values (dict "b" 1 "a" 2)}}', '[2 1]'),
    },
    pluck: {
      parameters: 'KEY [MAP...]',
      returns: 'list',
      description: 'Returns the value for the key from each map that has it.',
      example: inGo('{{pluck "port" (dict "port" 80) (dict) (dict "port" 443)}}', '[80 443]'),
    },
    lookup: {
      parameters: 'COLLECTION KEY',
      returns: 'any',
      description: 'Like `index` with one key, but a missing key yields nothing instead of an error.',
      example: inHandlebars('{{lookup (json (getv "/app/limits")) "rate"}}', '10'),
    },
  },
};
