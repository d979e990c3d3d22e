/** Functions that read the renderer's host, the time and DNS. */
import { type FunctionGroup, inBoth, inEach, inGo } from './function.ts';

export const HOST: FunctionGroup = {
  title: 'Host and time',
  functions: {
    getenv: {
      parameters: 'NAME [DEFAULT]',
      returns: 'string',
      description: `Returns an environment variable of the renderer. If it is unset or empty, returns \`DEFAULT\` or
        an empty string.`,
      example: inBoth('{{getenv "REGION"}} {{getenv "LOG_LEVEL" "info"}}', 'eu info'),
    },
    env: {
      parameters: 'NAME',
      returns: 'string',
      description: 'Returns an environment variable, or an empty string if it is unset.',
      example: inGo('{{env "REGION"}}', 'eu'),
    },
    envOrDefault: {
      parameters: 'NAME DEFAULT',
      returns: 'string',
      description: 'Returns an environment variable, even if it is empty, or `DEFAULT` if it is unset.',
      example: inGo('{{envOrDefault "LOG_LEVEL" "info"}}', 'info'),
    },
    hostname: {
      parameters: '',
      returns: 'string',
      description: "Returns the operating system's name for the renderer's host.",
      example: inBoth('{{hostname}}', 'proxy1'),
    },
    fileExists: {
      parameters: 'PATH',
      returns: 'boolean',
      description: "Tests whether a file or directory exists on the renderer's host.",
      example: inBoth('{{fileExists "/etc"}}', 'true'),
    },
    lookupIfaceIPV4: {
      parameters: 'INTERFACE',
      returns: 'string',
      description: "Returns a network interface's first IPv4 address, or an empty string.",
      example: inBoth('{{lookupIfaceIPV4 "eth0"}}', '10.0.0.9'),
    },
    lookupIfaceIPV6: {
      parameters: 'INTERFACE',
      returns: 'string',
      description: "Returns a network interface's first IPv6 address, or an empty string.",
      example: inBoth('{{lookupIfaceIPV6 "eth0"}}', 'fd00::9'),
    },
    datetime: {
      parameters: '',
      returns: 'time',
      description: `Returns the local time of the latest change to a key that the template read, so the output is
        stable between changes and across restarts. In Go, the result has [methods](#time-methods). Handlebars returns a string and
        accepts a Go time layout, such as \`"2006-01-02 15:04"\`.`,
      example: inEach('{{datetime.Format "Jan 2006"}}', '{{datetime "Jan 2006"}}', 'Mar 2025'),
    },
    timestamp: {
      parameters: '[LAYOUT]',
      returns: 'string',
      description: `Formats the time of \`datetime\` in UTC, as RFC 3339 by default. \`LAYOUT\` is a Go time layout,
        or \`"unix"\` for seconds since 1970.`,
      example: inGo('{{timestamp}} {{timestamp "15:04"}}', '2025-03-14T09:30:00Z 09:30'),
    },
  },
};

export const DNS: FunctionGroup = {
  title: 'DNS',
  introduction: 'These functions return an empty list if the name does not resolve, or after a 5 s timeout.',
  functions: {
    lookupIP: {
      parameters: 'NAME',
      returns: 'list of strings',
      description: "Returns a name's IPv4 and IPv6 addresses, sorted as strings.",
      example: inBoth('{{join (lookupIP "db.internal") " "}}', '10.0.0.5 fd00::5'),
    },
    lookupIPV4: {
      parameters: 'NAME',
      returns: 'list of strings',
      description: "Returns only a name's IPv4 addresses.",
      example: inBoth('{{join (lookupIPV4 "db.internal") " "}}', '10.0.0.5'),
    },
    lookupIPV6: {
      parameters: 'NAME',
      returns: 'list of strings',
      description: "Returns only a name's IPv6 addresses.",
      example: inBoth('{{join (lookupIPV6 "db.internal") " "}}', 'fd00::5'),
    },
    lookupSRV: {
      parameters: 'SERVICE PROTOCOL NAME',
      returns: 'list of records',
      description: `Returns the SRV records of \`_SERVICE._PROTOCOL.NAME\`, or of \`NAME\` if the other arguments are
        empty. Each has \`.Target\`, \`.Port\`, \`.Priority\` and \`.Weight\`.`,
      example: inGo('{{range lookupSRV "sql" "tcp" "internal"}}{{.Target}}:{{.Port}}{{end}}', 'db.internal.:5432'),
    },
  },
};
