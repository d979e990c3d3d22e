/**
 * Formats floating-point numbers like Go's strconv: with exact decimals, rounding ties to even, or with the fewest
 * digits that identify the value. format.ts handles flags such as the width.
 */

/** Maximum number of decimal places in a double. Any beyond that are zeros. */
const FRACTION_DIGITS_MAX = 1_074;

/** |value| = mantissa * 2^exponent, for finite values. */
function decompose(value: number): { mantissa: bigint; exponent: number } {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, Math.abs(value));
  const bits = view.getBigUint64(0);
  const fraction = bits & ((1n << 52n) - 1n);
  const biased = Number(bits >> 52n);
  return biased === 0
    ? { mantissa: fraction, exponent: -1074 }
    : { mantissa: fraction | (1n << 52n), exponent: biased - 1075 };
}

/** Returns |value| * 10^digits, rounded to an integer with ties to even. */
function scaleAndRound(value: number, digits: number): bigint {
  const { mantissa, exponent } = decompose(value);
  let numerator = mantissa;
  let denominator = 1n;
  if (exponent >= 0) numerator <<= BigInt(exponent);
  else denominator <<= BigInt(-exponent);
  if (digits >= 0) numerator *= 10n ** BigInt(digits);
  else denominator *= 10n ** BigInt(-digits);
  const quotient = numerator / denominator;
  const twiceRemainder = (numerator % denominator) * 2n;
  return twiceRemainder > denominator || (twiceRemainder === denominator && (quotient & 1n) === 1n)
    ? quotient + 1n
    : quotient;
}

/** Formats |value| like `%f` with the given number of decimals. */
function formatFixed(value: number, decimals: number): string {
  const exact = Math.min(decimals, FRACTION_DIGITS_MAX);
  const digits = scaleAndRound(value, exact)
    .toString()
    .padStart(exact + 1, '0');
  const whole = digits.slice(0, digits.length - exact);
  return decimals === 0 ? whole : `${whole}.${digits.slice(digits.length - exact)}${'0'.repeat(decimals - exact)}`;
}

/**
 * Returns the significant digits without a decimal point, and the decimal exponent of the first digit. If `count` is
 * undefined, returns the fewest digits that identify the value.
 */
function computeSignificantDigits(value: number, count: number | undefined): { digits: string; power: number } {
  const [significand, exponent] = Math.abs(value).toExponential().split('e') as [string, string];
  const power = Number(exponent);
  const shortest = significand.replace('.', '');
  if (count === undefined || value === 0) return { digits: shortest.padEnd(count ?? 0, '0'), power };
  const exact = Math.min(count, FRACTION_DIGITS_MAX);
  const digits = scaleAndRound(value, exact - 1 - power).toString();
  // Rounding up may have added a digit: 9.99 with two digits is 10.
  const carried = digits.length > exact;
  return { digits: (carried ? digits.slice(0, -1) : digits).padEnd(count, '0'), power: carried ? power + 1 : power };
}

function formatExponential(digits: string, power: number): string {
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : '';
  return `${digits[0]}${fraction}e${power < 0 ? '-' : '+'}${String(Math.abs(power)).padStart(2, '0')}`;
}

function formatPositional(digits: string, power: number): string {
  if (power < 0) return `0.${'0'.repeat(-power - 1)}${digits}`;
  const whole = digits.slice(0, power + 1).padEnd(power + 1, '0');
  return digits.length > power + 1 ? `${whole}.${digits.slice(power + 1)}` : whole;
}

/** `%g`: like `%e` for very small and large exponents, otherwise without an exponent; no trailing zeros. */
function formatGeneral(value: number, precision: number | undefined): string {
  const { digits: all, power } = computeSignificantDigits(
    value,
    precision === undefined ? undefined : Math.max(precision, 1),
  );
  const digits = all.replace(/0+$/, '') || '0';
  let limit = precision === undefined ? 6 : Math.max(precision, 1);
  if (precision !== undefined && limit > digits.length && digits.length >= power + 1) limit = digits.length;
  return power < -4 || power >= limit ? formatExponential(digits, power) : formatPositional(digits, power);
}

/** `%x`: hexadecimal mantissa, binary exponent. */
function formatHexadecimal(value: number, precision: number | undefined): string {
  if (value === 0) return `0x0${precision ? `.${'0'.repeat(precision)}` : ''}p+00`;
  let { mantissa, exponent } = decompose(value);
  while (mantissa < 1n << 52n) {
    mantissa <<= 1n;
    exponent--;
  }
  exponent += 52;
  if (precision !== undefined && precision < 13) {
    const drop = BigInt(4 * (13 - precision));
    const rest = mantissa & ((1n << drop) - 1n);
    const half = 1n << (drop - 1n);
    mantissa >>= drop;
    if (rest > half || (rest === half && (mantissa & 1n) === 1n)) mantissa++;
    mantissa <<= drop;
    if (mantissa >= 1n << 53n) {
      mantissa >>= 1n;
      exponent++;
    }
  }
  const all = (mantissa & ((1n << 52n) - 1n)).toString(16).padStart(13, '0');
  const fraction = precision === undefined ? all.replace(/0+$/, '') : all.slice(0, precision).padEnd(precision, '0');
  const sign = exponent < 0 ? '-' : '+';
  return `0x1${fraction === '' ? '' : `.${fraction}`}p${sign}${String(Math.abs(exponent)).padStart(2, '0')}`;
}

function formatBinary(value: number): string {
  const { mantissa, exponent } = decompose(value);
  return `${mantissa}p${exponent < 0 ? '-' : '+'}${Math.abs(exponent)}`;
}

/**
 * Formats a number, always with a sign. If `precision` is undefined, `%f` and `%e` use 6 decimal places and other verbs
 * use as many digits as needed.
 */
export function formatFloat(value: number, verb: string, precision: number | undefined): string {
  if (Number.isNaN(value)) return '+NaN';
  const sign = value < 0 || Object.is(value, -0) ? '-' : '+';
  if (!Number.isFinite(value)) return `${sign}Inf`;
  const lower = verb.toLowerCase();
  let text: string;
  if (lower === 'f') text = formatFixed(value, precision ?? 6);
  else if (lower === 'e') {
    const { digits, power } = computeSignificantDigits(value, (precision ?? 6) + 1);
    text = formatExponential(digits, power);
  } else if (lower === 'x') text = formatHexadecimal(value, precision);
  else if (lower === 'b') text = formatBinary(value);
  else text = formatGeneral(value, precision);
  return sign + (verb === lower || lower === 'f' ? text : text.toUpperCase());
}

/**
 * Formats a number with as many digits as needed and never an exponent, like Go's `FormatFloat(value, 'f', -1, 64)`.
 */
export function formatPlain(value: number): string {
  if (Number.isNaN(value)) return 'NaN';
  if (!Number.isFinite(value)) return value < 0 ? '-Inf' : '+Inf';
  const { digits, power } = computeSignificantDigits(value, undefined);
  return (value < 0 || Object.is(value, -0) ? '-' : '') + formatPositional(digits, power);
}
