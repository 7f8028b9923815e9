'use strict'

try {
  module.exports = require('../../../dist/testing.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
