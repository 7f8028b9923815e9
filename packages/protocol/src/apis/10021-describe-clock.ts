/** DescribeClock (10021), an Ottla extension between brokers. Returns the time that a broker vouches for. */
import { api } from '../codec.ts'
import { array, int16, int32, int64 } from '../types.ts'

export const DescribeClock = api(10_021, 'DescribeClock', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {},
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** The wall-clock time, without a recent forward jump. */
    timeMs:         int64,
    /** The periods in which the broker knows that a broker was running. */
    witnessed:      array({ fromMs: int64, toMs: int64 }).tag(0, 0).ignorable(),
    /** The times to which a broker has stepped back. */
    stepsBackMs:    array(int64).tag(1, 0).ignorable(),
  },
})
