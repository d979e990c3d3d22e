/** Functions that compare values, choose between them and structure a template. */
import { type FunctionGroup, inBoth, inGo, inHandlebars } from './function.ts';

export const LOGIC: FunctionGroup = {
  title: 'Comparison and logic',
  introduction: `A value is empty if it is false, 0, nil, or an empty string, list or map. In Handlebars, \`and\`,
    \`or\`, \`not\` and \`ternary\` treat an empty map as true. Strings compare byte by byte, so convert stored
    numbers with \`atoi\` first.`,
  functions: {
    eq: {
      parameters: 'A B [OTHER...]',
      returns: 'boolean',
      description: 'Tests whether `A` equals any of the other arguments.',
      example: inBoth('{{eq (getv "/db/port") "3306" "5432"}}', 'true'),
    },
    ne: {
      parameters: 'A B',
      returns: 'boolean',
      description: 'Tests whether `A` differs from `B`.',
      example: inBoth('{{ne "a" "b"}}', 'true'),
    },
    lt: {
      parameters: 'A B',
      returns: 'boolean',
      description: 'Tests whether `A` is less than `B`.',
      example: inBoth('{{lt 9 10}} {{lt "9" "10"}}', 'true false'),
    },
    le: {
      parameters: 'A B',
      returns: 'boolean',
      description: 'Tests whether `A` is less than or equal to `B`.',
      example: inBoth('{{le 2 2}}', 'true'),
    },
    gt: {
      parameters: 'A B',
      returns: 'boolean',
      description: 'Tests whether `A` is greater than `B`.',
      example: inBoth('{{gt (len (ls "/sites")) 1}}', 'true'),
    },
    ge: {
      parameters: 'A B',
      returns: 'boolean',
      description: 'Tests whether `A` is greater than or equal to `B`.',
      example: inBoth('{{ge 1 2}}', 'false'),
    },
    and: {
      parameters: 'VALUE [VALUE...]',
      returns: 'any',
      description: `Returns the first empty argument, or else the last. Only Go templates skip evaluating the
        remaining arguments.`,
      example: inBoth('{{and (exists "/db/host") (exists "/db/user")}}', 'false'),
    },
    or: {
      parameters: 'VALUE [VALUE...]',
      returns: 'any',
      description: `Returns the first non-empty argument, or else the last. Only Go templates skip evaluating the
        remaining arguments.`,
      example: inBoth('{{or (getv "/db/user" "") "admin"}}', 'admin'),
    },
    not: {
      parameters: 'VALUE',
      returns: 'boolean',
      description: 'Returns true for an empty value, and false otherwise.',
      example: inBoth('{{not (exists "/db/user")}}', 'true'),
    },
    empty: {
      parameters: 'VALUE',
      returns: 'boolean',
      description: 'Tests whether a value is empty.',
      example: inBoth('{{empty (ls "/missing")}}', 'true'),
    },
    default: {
      parameters: 'DEFAULT VALUE',
      returns: 'any',
      description: 'Returns `VALUE`, or `DEFAULT` if the value is empty.',
      example: inBoth('{{default "info" (getenv "LOG_LEVEL")}}', 'info'),
    },
    coalesce: {
      parameters: '[VALUE...]',
      returns: 'any',
      description: `Returns the first non-empty argument. If there is none, it returns nil in Go and an empty string
        in Handlebars.`,
      example: inBoth('{{coalesce "" (getenv "REGION") "us"}}', 'eu'),
    },
    fail: {
      parameters: 'MESSAGE',
      returns: 'nothing',
      description: 'Fails the render with the message, so that the file keeps its content.',
      example: inGo('{{if not (exists "/db/host")}}{{fail "set /db/host"}}{{end}}ok', 'ok'),
    },
    required: {
      parameters: 'MESSAGE VALUE',
      returns: 'any',
      description: 'Returns the value. If it is missing, nil or an empty string, fails like `fail`.',
      example: inGo('{{getv "/db/host" "" | required "set /db/host"}}', 'db.internal'),
    },
    ternary: {
      parameters: 'YES NO CONDITION',
      returns: 'any',
      description: `Returns \`YES\` if the condition is true, and \`NO\` otherwise. In Go, the condition must be a
        boolean.`,
      example: inBoth('{{ternary "https" "http" (exists "/tls/cert")}}', 'http'),
    },
  },
};

export const STRUCTURE: FunctionGroup = {
  title: 'Blocks, variables and includes',
  introduction: `Go's \`if\`, \`range\`, \`with\`, \`define\` and \`template\` are actions rather than functions, and
    work as in \`text/template\`. In Handlebars, any function that returns a list, map or boolean can also open a
    block.`,
  functions: {
    if: {
      parameters: 'VALUE',
      returns: 'block',
      description: `Renders the block if the value is a map or any other non-empty value, and the \`else\`
        part otherwise.`,
      example: inHandlebars('{{#if (getenv "REGION")}}regional{{else}}global{{/if}}', 'regional'),
    },
    unless: {
      parameters: 'VALUE',
      returns: 'block',
      description: 'The inverse of `if`.',
      example: inHandlebars('{{#unless (exists "/tls/cert")}}plain{{/unless}}', 'plain'),
    },
    each: {
      parameters: 'COLLECTION',
      returns: 'block',
      description: 'Renders the block for every item of a list or map, with `@index`, `@key`, `@first` and `@last`.',
      example: inHandlebars('{{#each (ls "/sites")}}{{@index}}={{this}};{{/each}}', '0=docs;1=shop;'),
    },
    with: {
      parameters: 'VALUE',
      returns: 'block',
      description: 'Renders the block with the value as its context.',
      example: inHandlebars('{{#with (get "/db/port")}}{{value}}{{/with}}', '5432'),
    },
    set: {
      parameters: 'NAME VALUE',
      returns: 'nothing',
      description: 'Stores a variable for the rest of the render, even from inside a loop.',
      example: inHandlebars('{{#seq 1 3}}{{set "last" this}}{{/seq}}{{var "last"}}', '3'),
    },
    var: {
      parameters: 'NAME [DEFAULT]',
      returns: 'any',
      description: 'Reads a variable that `set` stored. Without a default, an unset variable fails the render.',
      example: inHandlebars('{{var "port" 80}}', '80'),
    },
    scratch: {
      parameters: '',
      returns: 'object',
      description: `Stores values for the rest of the render. \`.Set KEY VALUE\` stores a value, \`.Get KEY\` reads
        it, and \`.Key KEY\` tests for it. \`.MapSet KEY NAME VALUE\` adds to a map, and \`.MapValues KEY\` returns
        its values, sorted by name. \`.SetX\` and \`.MapSetX\` do not overwrite.`,
      example: inGo('{{scratch.Set "port" 80}}{{scratch.SetX "port" 443}}{{scratch.Get "port"}}', '80'),
    },
    executeTemplate: {
      parameters: 'NAME [VALUE]',
      returns: 'string',
      description: 'Returns the output of a template that the same file defines, with `VALUE` as its dot.',
      example: inGo('{{define "host"}}{{.}}.internal{{end}}{{executeTemplate "host" "db" | toUpper}}', 'DB.INTERNAL'),
    },
    include: {
      parameters: 'FILE [VALUE]',
      returns: 'string',
      description: `Renders \`templates/FILE\` with \`VALUE\` as \`.\`. The file name must be a string literal, and
        includes can nest 10 deep. In Handlebars, use a partial: \`{{> FILE}}\`.`,
      example: inGo('{{include "listen.tmpl" 443}}', 'listen 443;'),
    },
    call: {
      parameters: 'FUNCTION [VALUE...]',
      returns: 'any',
      description: `Go's built-in for calling a function value. No value in a template is a function, so it fails the
        render whenever it is evaluated.`,
      example: inGo('{{if false}}{{call .}}{{else}}skipped{{end}}', 'skipped'),
    },
  },
};
