/** Functions that format and quote values for the destination file. */
import { type FunctionGroup, inBoth, inCtmpl, inGo } from './function.ts';

export const FORMATTING: FunctionGroup = {
  title: 'Formatting',
  functions: {
    printf: {
      parameters: 'FORMAT [VALUE...]',
      returns: 'string',
      description: `Formats values like Go's \`fmt.Sprintf\`. In Handlebars, numeric verbs also accept numeric
        strings, and an argument that does not match its verb fails the render.`,
      example: inBoth('{{printf "%s:%04d" "web" 80}}', 'web:0080'),
    },
    print: {
      parameters: '[VALUE...]',
      returns: 'string',
      description: 'Concatenates values, with a space between two values if neither is a string.',
      example: inGo('{{print "web" 1 2}}', 'web1 2'),
    },
    println: {
      parameters: '[VALUE...]',
      returns: 'string',
      description: 'Joins values with spaces and appends a newline.',
      example: inGo('{{println "web" 80}}end', 'web 80\nend'),
    },
    indent: {
      parameters: 'COLUMNS TEXT',
      returns: 'string',
      description: 'Prefixes every line with that many spaces.',
      example: inBoth('[{{indent 2 "web"}}]', '[  web]'),
      ctmpl: {
        parameters: 'COLUMNS TEXT',
        description: 'Leaves empty lines empty.',
        example: inCtmpl('{{printf "%s\\n\\nend" (key "db/port") | indent 2 | quote}}', '"  5432\\n\\n  end"'),
      },
    },
    nindent: {
      parameters: 'COLUMNS TEXT',
      returns: 'string',
      description: 'Like `indent`, but starts with a newline.',
      example: inBoth('db:{{nindent 2 "port: 5432"}}', 'db:\n  port: 5432'),
    },
  },
};

export const QUOTING: FunctionGroup = {
  title: 'Quoting',
  introduction: `Values are not escaped automatically. The functions that are named after a file format write a string
    as one token, so that a name like \`my shop\` cannot break the file. They add quotes only if needed, and fail the
    render on a character that the format cannot represent.`,
  functions: {
    shellQuote: {
      parameters: 'VALUE',
      returns: 'string',
      description: "Quotes a word for shell commands and environment files (`.env`, systemd's `EnvironmentFile=`).",
      example: inBoth('PRICE={{shellQuote "5 $"}}', 'PRICE="5 \\$"'),
    },
    nginxQuote: {
      parameters: 'VALUE',
      returns: 'string',
      description: 'Quotes a parameter of an nginx directive. A `$` fails the render, because nginx cannot escape it.',
      example: inBoth('root {{nginxQuote "/srv/my shop"}};', 'root "/srv/my shop";'),
    },
    haproxyQuote: {
      parameters: 'VALUE',
      returns: 'string',
      description: 'Quotes an argument in an HAProxy configuration.',
      example: inBoth('realm {{haproxyQuote "my shop"}}', 'realm "my shop"'),
    },
    haproxyName: {
      parameters: 'VALUE',
      returns: 'string',
      description: `Returns a valid HAProxy server or backend name. If it has to replace invalid characters with
        \`_\`, it adds a hash to keep names distinct.`,
      example: inBoth('backend {{haproxyName "my shop"}}', 'backend my_shop-21e02318'),
    },
    systemdQuote: {
      parameters: 'VALUE',
      returns: 'string',
      description: `Quotes a word in a unit file and doubles each \`%\`. A \`$\` fails the render; use \`shellQuote\`
        and \`EnvironmentFile=\` instead.`,
      example: inBoth('{{systemdQuote "50% off"}}', '"50%% off"'),
    },
    quote: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Wraps text in double quotes, with Go escapes in Go templates and JSON escapes in Handlebars.',
      example: inBoth('{{quote (getv "/db/host")}}', '"db.internal"'),
    },
    squote: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Wraps text in single quotes and doubles the single quotes inside, as YAML and SQL expect.',
      example: inBoth('{{squote "it\'s"}}', "'it''s'"),
    },
    html: {
      parameters: '[VALUE...]',
      returns: 'string',
      description: 'Escapes the characters that are special in HTML.',
      example: inGo('{{html "a<b"}}', 'a&lt;b'),
    },
    js: {
      parameters: '[VALUE...]',
      returns: 'string',
      description: 'Escapes text for a JavaScript string literal.',
      example: inGo('{{js "it\'s"}}', "it\\'s"),
    },
    urlquery: {
      parameters: '[VALUE...]',
      returns: 'string',
      description: 'Escapes text for the query of a URL.',
      example: inGo('{{urlquery "a b&c"}}', 'a+b%26c'),
    },
  },
};
