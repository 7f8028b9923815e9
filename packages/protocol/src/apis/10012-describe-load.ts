/**
 * DescribeLoad (10012), an Ottla extension. Returns how long a broker has been busy, and its traffic counters. Two
 * responses give rates.
 */
import { api } from '../codec.ts'
import { array, bool, int16, int32, int64, string } from '../types.ts'

export const DescribeLoad = api(10_012, 'DescribeLoad', { versions: [0, 1], flexible: 0, listeners: ['broker'] }, {
  request: {
    includePartitions: bool.since(1).default(false).ignorable(),
  },
  response: {
    throttleTimeMs:  int32.default(0),
    errorCode:       int16,
    /** The time since the process started in which its event loop did not wait for events. */
    eventLoopBusyMs: int64.default(-1),
    /** The bytes that clients have produced and consumed, and their requests, summed over the open replicas. */
    clientBytes:     int64.since(1).default(-1).ignorable(),
    clientRequests:  int64.since(1).default(-1).ignorable(),
    /** The counters of each replica that has served a client since it was opened. */
    partitions:      array({
      topic:     string,
      partition: int32,
      bytesIn:   int64,
      bytesOut:  int64,
      requests:  int64,
    }).since(1).default([]).ignorable(),
    /** The broker's release. Empty up to 0.7.0. */
    softwareVersion: string.tag(0, 1).default('').ignorable(),
  },
})
