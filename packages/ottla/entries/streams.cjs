'use strict'

try {
  module.exports = require('../../../dist/streams.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
