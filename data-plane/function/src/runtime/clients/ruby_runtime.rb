# frozen_string_literal: true

# Runs a Ruby handler over Lambda's Runtime API, with AWS's context object and error format.

require 'json'
require 'socket'

module SluiceRuntime
  # A keep-alive connection to the data node.
  class RuntimeApi
    def initialize(address)
      @address = address
      @socket = TCPSocket.new(*address.split(':'))
      @socket.setsockopt(:TCP, :NODELAY, true)
    end

    def call(method, path, body = '')
      @socket.write("#{method} /2018-06-01/runtime/#{path} HTTP/1.1\r\nhost: #{@address}\r\ncontent-length: #{body.bytesize}\r\n\r\n", body)
      head = @socket.gets("\r\n\r\n") || abort('the data node closed the connection')
      headers = head.force_encoding('UTF-8').split("\r\n").drop(1).to_h { |line| line.split(/: */, 2) }
      [headers, @socket.read(headers['content-length'].to_i).force_encoding('UTF-8')]
    end
  end

  # The `context` argument of a handler.
  class LambdaContext
    attr_reader :aws_request_id, :invoked_function_arn, :deadline_ms, :client_context, :identity, :function_name, :function_version,
                :memory_limit_in_mb, :log_group_name, :log_stream_name

    def initialize(headers)
      @aws_request_id = headers['lambda-runtime-aws-request-id']
      @invoked_function_arn = headers['lambda-runtime-invoked-function-arn']
      @deadline_ms = headers['lambda-runtime-deadline-ms'].to_i
      @client_context = JSON.parse(headers.fetch('lambda-runtime-client-context', 'null'))
      @function_name = ENV['AWS_LAMBDA_FUNCTION_NAME']
      @function_version = ENV['AWS_LAMBDA_FUNCTION_VERSION']
      @memory_limit_in_mb = ENV['AWS_LAMBDA_FUNCTION_MEMORY_SIZE']
      @log_group_name = ENV['AWS_LAMBDA_LOG_GROUP_NAME']
      @log_stream_name = ENV['AWS_LAMBDA_LOG_STREAM_NAME']
    end

    def get_remaining_time_in_millis
      [@deadline_ms - (Time.now.to_f * 1000).to_i, 0].max
    end
  end

  # Loads `FILE.METHOD` or `FILE.CLASS.METHOD`.
  def self.load_handler(name)
    file, *owner, method = name.split('.')
    require file
    (owner.empty? ? TOPLEVEL_BINDING.receiver : Object.const_get(owner.join('::'))).method(method)
  end

  # Logs an error and returns it in Lambda's format.
  def self.report_error(phase, error)
    warn error.full_message(highlight: false)
    trace = (error.backtrace || []).reject { |frame| frame.start_with?(__FILE__) }.first(100)
    message = error.message.dup.force_encoding('UTF-8').scrub
    JSON.generate(errorMessage: message, errorType: "#{phase}<#{error.class}>", stackTrace: trace)
  end

  def self.invoke(handler, headers, payload)
    ENV['_X_AMZN_TRACE_ID'] = headers['lambda-runtime-trace-id']
    result = handler.call(event: JSON.parse(payload), context: LambdaContext.new(headers))
    ['response', result.respond_to?(:read) ? result.read : result.to_json]
  rescue StandardError, ScriptError, SystemStackError => e
    ['error', report_error('Function', e)]
  end

  def self.run
    $stdout.sync = true
    api = RuntimeApi.new(ENV.fetch('AWS_LAMBDA_RUNTIME_API'))
    begin
      handler = load_handler(ENV.fetch('_HANDLER'))
    rescue StandardError, ScriptError => e
      api.call('POST', 'init/error', report_error('Init', e))
      exit 1
    end
    loop do
      headers, payload = api.call('GET', 'invocation/next')
      outcome, body = invoke(handler, headers, payload)
      api.call('POST', "invocation/#{headers['lambda-runtime-aws-request-id']}/#{outcome}", body)
    end
  end
end

SluiceRuntime.run
