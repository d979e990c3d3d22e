/** Functions that calculate with numbers. */
import { type FunctionGroup, inBoth, inCtmpl, inGo } from './function.ts';

export const ARITHMETIC: FunctionGroup = {
  title: 'Arithmetic',
  introduction: `These functions take integers. Handlebars also accepts numeric strings; in Go, convert them with
    \`atoi\`. Division by zero fails the render.`,
  functions: {
    add: {
      parameters: 'A B',
      returns: 'integer',
      description: 'Returns the sum of `A` and `B`.',
      example: inBoth('{{add 8000 80}}', '8080'),
      ctmpl: {
        parameters: 'A B',
        description: 'Also accepts floating-point numbers.',
        example: inCtmpl('{{key "db/port" | parseInt | add 0.5}}', '5432.5'),
      },
    },
    sub: {
      parameters: 'A B',
      returns: 'integer',
      description: 'Returns `A` minus `B`.',
      example: inBoth('{{sub 10 3}}', '7'),
    },
    mul: {
      parameters: 'A B',
      returns: 'integer',
      description: 'Returns the product of `A` and `B`.',
      example: inBoth('{{mul 4 1024}}', '4096'),
    },
    div: {
      parameters: 'A B',
      returns: 'integer',
      description: 'Returns `A` divided by `B`, rounded toward zero.',
      example: inBoth('{{div 7 2}}', '3'),
    },
    mod: {
      parameters: 'A B',
      returns: 'integer',
      description: 'Returns the remainder of `A` divided by `B`.',
      example: inBoth('{{mod 7 2}}', '1'),
    },
  },
};

export const CONSUL_ARITHMETIC: FunctionGroup = {
  title: 'Arithmetic, as in consul-template',
  introduction: `The left operand comes last, so that it can be piped. If either operand is a floating-point number,
    so is the result.`,
  functions: {
    subtract: {
      parameters: 'B A',
      returns: 'number',
      description: 'Returns `A` minus `B`.',
      example: inGo('{{10 | subtract 3}}', '7'),
    },
    multiply: {
      parameters: 'B A',
      returns: 'number',
      description: 'Returns the product of `A` and `B`.',
      example: inGo('{{3 | multiply 1.5}}', '4.5'),
    },
    divide: {
      parameters: 'B A',
      returns: 'number',
      description: 'Returns `A` divided by `B`. With two integers, the result is rounded toward zero.',
      example: inGo('{{7 | divide 2}} {{7 | divide 2.0}}', '3 3.5'),
    },
    modulo: {
      parameters: 'B A',
      returns: 'integer',
      description: 'Returns the remainder of `A` divided by `B`. Both must be integers.',
      example: inGo('{{7 | modulo 4}}', '3'),
    },
    minimum: {
      parameters: 'B A',
      returns: 'number',
      description: 'Returns the smaller of two numbers.',
      example: inGo('{{250 | minimum 100}}', '100'),
    },
    maximum: {
      parameters: 'B A',
      returns: 'number',
      description: 'Returns the larger of two numbers.',
      example: inGo('{{0 | maximum 1}}', '1'),
    },
  },
};
