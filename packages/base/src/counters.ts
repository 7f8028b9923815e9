/**
 * Counters, gauges and histograms, which the broker's metrics endpoint reads on each scrape. Recording a value does not
 * allocate. Names, labels and units are defined in the broker's `metrics/` folder.
 */

/** A monotonically increasing metric. */
export class Counter {
  value = 0

  add(amount = 1): void {
    this.value += amount
  }
}

/** A metric whose value can go up and down. */
export class Gauge {
  value = 0

  set(value: number): void {
    this.value = value
  }

  add(amount: number): void {
    this.value += amount
  }
}

/** With four buckets per power of two, a quantile is overestimated by at most 19 %. */
const BUCKETS_PER_DOUBLING = 4
/**
 * The upper bound of the first bucket is 2^-10, about 0.001. For values in milliseconds, that is about one microsecond.
 */
const FIRST_EXPONENT = -10
/** The largest finite bucket bound is 2^40, about a trillion. An overflow bucket counts all larger values. */
const LAST_EXPONENT = 40
const BUCKET_COUNT = (LAST_EXPONENT - FIRST_EXPONENT) * BUCKETS_PER_DOUBLING + 2

/**
 * Counts values in logarithmic buckets, which are the same for every histogram. Negative values and NaN are recorded
 * as 0.
 */
export class Histogram {
  readonly #counts = new Float64Array(BUCKET_COUNT)
  /**
   * The count, sum and maximum. They are stored in a typed array, because V8 may allocate on each update of a
   * floating-point field.
   */
  readonly #totals = new Float64Array(3)

  record(value: number): void {
    const counted = Math.max(value, 0) || 0
    this.#counts[bucketOf(counted)]! += 1
    this.#totals[0]! += 1
    this.#totals[1]! += counted
    if (counted > this.#totals[2]!) this.#totals[2] = counted
  }

  get count(): number {
    return this.#totals[0]!
  }

  get sum(): number {
    return this.#totals[1]!
  }

  get max(): number {
    return this.#totals[2]!
  }

  /**
   * Returns the quantile given by `share` (0 to 1), rounded up to its bucket's upper bound, or 0 if the histogram is
   * empty.
   */
  quantile(share: number): number {
    const wanted = Math.max(1, Math.ceil(this.count * share))
    let seen = 0
    for (let bucket = 0; bucket < BUCKET_COUNT && this.count > 0; bucket++) {
      seen += this.#counts[bucket]!
      if (seen >= wanted) return Math.min(bucketEnd(bucket), this.max)
    }
    return this.max
  }

  /**
   * Yields the non-empty buckets in ascending order. `end` is the inclusive upper bound, which is Infinity for the last
   * bucket.
   */
  *buckets(): Generator<{ end: number; count: number }> {
    for (let bucket = 0; bucket < BUCKET_COUNT; bucket++) {
      const count = this.#counts[bucket]!
      if (count > 0) yield { end: bucketEnd(bucket), count }
    }
  }

  reset(): void {
    this.#counts.fill(0)
    this.#totals.fill(0)
  }
}

/** Returns the bucket index for a value. Upper bounds are inclusive, and bucket 0 ends at 2^FIRST_EXPONENT. */
function bucketOf(value: number): number {
  const bucket = Math.ceil((Math.log2(value) - FIRST_EXPONENT) * BUCKETS_PER_DOUBLING)
  return Math.min(Math.max(bucket, 0), BUCKET_COUNT - 1)
}

function bucketEnd(bucket: number): number {
  return bucket === BUCKET_COUNT - 1 ? Infinity : 2 ** (FIRST_EXPONENT + bucket / BUCKETS_PER_DOUBLING)
}

/** How much of a limit is in use, for the metrics `ottla_limit_used` and `ottla_limit_max`. */
export interface LimitUse {
  readonly name: string
  readonly used: number
  readonly max: number
}
