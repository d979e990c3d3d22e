/** Functions that transform and test strings. */
import { type FunctionGroup, inBoth, inCtmpl, inGo, inHandlebars } from './function.ts';

export const STRINGS: FunctionGroup = {
  title: 'Strings',
  functions: {
    base: {
      parameters: 'PATH',
      returns: 'string',
      description: 'Returns the last segment of a path.',
      example: inBoth('{{base "/services/web/a"}}', 'a'),
    },
    dir: {
      parameters: 'PATH',
      returns: 'string',
      description: 'Returns a path without its last segment.',
      example: inBoth('{{dir "/services/web/a"}}', '/services/web'),
    },
    name: {
      parameters: 'PATH',
      returns: 'string',
      description: 'Returns the second-to-last segment of a path, which is the service in an instance key.',
      example: inHandlebars('{{name "/services/web/a"}}', 'web'),
    },
    split: {
      parameters: 'TEXT SEPARATOR',
      returns: 'list of strings',
      description: 'Splits text at each separator, or into characters if the separator is empty.',
      example: inBoth('{{index (split "db:5432" ":") 1}}', '5432'),
      ctmpl: {
        parameters: 'SEPARATOR TEXT',
        description: 'Trims the text first, and returns an empty list for empty text.',
        example: inCtmpl('{{key "db/host" | split "."}}', '[db internal]'),
      },
    },
    join: {
      parameters: 'LIST SEPARATOR',
      returns: 'string',
      description: 'Concatenates a list of strings with a separator between the items.',
      example: inBoth('{{join (ls "/sites") ", "}}', 'docs, shop'),
      ctmpl: {
        parameters: 'SEPARATOR LIST',
        description: 'Takes the list last.',
        example: inCtmpl('{{key "db/host" | split "." | join "-"}}', 'db-internal'),
      },
    },
    toUpper: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Converts all letters to uppercase.',
      example: inBoth('{{toUpper "web"}}', 'WEB'),
    },
    toLower: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Converts all letters to lowercase.',
      example: inBoth('{{toLower "WEB"}}', 'web'),
    },
    contains: {
      parameters: 'TEXT PART',
      returns: 'boolean',
      description: 'Tests whether text includes a substring, or a list includes an item.',
      example: inBoth('{{contains "db.internal" "intern"}}', 'true'),
      ctmpl: {
        parameters: 'PART TEXT',
        description: 'Takes the text or list last.',
        example: inCtmpl('{{key "db/host" | contains "intern"}}', 'true'),
      },
    },
    hasPrefix: {
      parameters: 'TEXT PREFIX',
      returns: 'boolean',
      description: 'Tests whether text starts with the prefix.',
      example: inBoth('{{hasPrefix "db.internal" "db."}}', 'true'),
    },
    hasSuffix: {
      parameters: 'TEXT SUFFIX',
      returns: 'boolean',
      description: 'Tests whether text ends with the suffix.',
      example: inBoth('{{hasSuffix "db.internal" ".com"}}', 'false'),
    },
    replace: {
      parameters: 'TEXT OLD NEW COUNT',
      returns: 'string',
      description: 'Replaces the first `COUNT` occurrences of `OLD`, or all of them if `COUNT` is negative.',
      example: inBoth('{{replace "a.b.c" "." "-" -1}}', 'a-b-c'),
    },
    replaceAll: {
      parameters: 'OLD NEW TEXT',
      returns: 'string',
      description: 'Replaces every occurrence of `OLD`.',
      example: inGo('{{"a.b.c" | replaceAll "." "-"}}', 'a-b-c'),
    },
    trim: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Removes surrounding whitespace.',
      example: inHandlebars('[{{trim "  web  "}}]', '[web]'),
    },
    trimSpace: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Removes surrounding whitespace.',
      example: inGo('[{{trimSpace "  web  "}}]', '[web]'),
    },
    trimPrefix: {
      parameters: 'TEXT PREFIX',
      returns: 'string',
      description: 'Removes the prefix if the text starts with it.',
      example: inGo('{{trimPrefix "v1.2" "v"}}', '1.2'),
      ctmpl: {
        parameters: 'PREFIX TEXT',
        description: 'Takes the text last.',
        example: inCtmpl('{{key "db/host" | trimPrefix "db."}}', 'internal'),
      },
    },
    trimSuffix: {
      parameters: 'TEXT SUFFIX',
      returns: 'string',
      description: 'Removes the suffix if the text ends with it.',
      example: inBoth('{{trimSuffix "web.conf" ".conf"}}', 'web'),
      ctmpl: {
        parameters: 'SUFFIX TEXT',
        description: 'Takes the text last.',
        example: inCtmpl('{{key "db/host" | trimSuffix ".internal"}}', 'db'),
      },
    },
    nospace: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Removes all whitespace.',
      example: inGo('{{nospace "my web shop"}}', 'mywebshop'),
    },
    repeat: {
      parameters: 'COUNT TEXT',
      returns: 'string',
      description: 'Concatenates `COUNT` copies of the text.',
      example: inGo('{{repeat 3 "ab"}}', 'ababab'),
    },
    snakecase: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Joins the words in lowercase with underscores.',
      example: inGo('{{snakecase "HTTPServer name"}}', 'http_server_name'),
    },
    kebabcase: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Joins the words in lowercase with hyphens.',
      example: inGo('{{kebabcase "maxConns"}}', 'max-conns'),
    },
    camelcase: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Joins the words, capitalizing each except the first.',
      example: inGo('{{camelcase "max_conns"}}', 'maxConns'),
    },
  },
};

export const PATTERNS: FunctionGroup = {
  title: 'Regular expressions',
  introduction: `Patterns use Go's regular expression syntax, and each match is limited to 100 ms of CPU time. In a string
    literal, a backslash starts an escape sequence in Go, but is literal in Handlebars.`,
  functions: {
    regexMatch: {
      parameters: 'PATTERN TEXT',
      returns: 'boolean',
      description: 'Tests whether the pattern matches anywhere in the text.',
      example: inBoth('{{regexMatch "^[0-9]+$" (getv "/db/port")}}', 'true'),
    },
    regexFind: {
      parameters: 'PATTERN TEXT',
      returns: 'string',
      description: 'Returns the first match, or an empty string.',
      example: inBoth('{{regexFind "[0-9]+" "web-12-a"}}', '12'),
    },
    regexReplaceAll: {
      parameters: 'PATTERN TEXT REPLACEMENT',
      returns: 'string',
      description: `Replaces every match. Refer to groups as \`$1\`, or as \`\${1}\` before a letter, digit or
        underscore.`,
      example: inBoth('{{regexReplaceAll "(.+):(.+)" "db:5432" "$2@$1"}}', '5432@db'),
      ctmpl: {
        parameters: 'PATTERN REPLACEMENT TEXT',
        description: 'Takes the text last.',
        example: inCtmpl('{{key "db/host" | regexReplaceAll "[.].*" ".local"}}', 'db.local'),
      },
    },
  },
};
