//! The Java methods of template values that are not implemented.
//!
//! A name that Java lacks too, such as `$util.toJson`, is not listed: the call also returns null on AWS.

/// The methods of strings, collections, numbers and characters that have no implemented overload.
const NAMES: &str = "\
    bitCount booleanValue byteValue chars clone codePointAt codePointBefore codePointCount codePoints \
    compareToIgnoreCase copyValueOf decode digit doubleToLongBits floatValue forDigit forName formatted getBytes \
    getChars getClass getNumericValue highestOneBit isAlphabetic isBlank isISOControl isSpaceChar iterator lines \
    listIterator longBitsToDouble lowestOneBit newInstance numberOfLeadingZeros numberOfTrailingZeros \
    offsetByCodePoints parseUnsignedInt parseUnsignedLong regionMatches removeAll repeat retainAll reverseBytes \
    rotateLeft rotateRight setScale setValue shortValue sort stream strip stripLeading stripTrailing \
    stripTrailingZeros toArray toBigInteger toCharArray toChars toJSONString toPlainString toTitleCase \
    toUnsignedString";

/// The missing overloads of implemented methods, with their number of arguments.
const OVERLOADS: [(&str, usize); 7] = [
    ("addAll", 2),
    ("hashCode", 1),
    ("isInfinite", 0),
    ("isNaN", 0),
    ("lastIndexOf", 2),
    ("remove", 2),
    ("replace", 3),
];

/// Returns whether Java has this method, but a call returns null for every receiver.
pub(crate) fn is_unsupported(method: &str, argument_count: usize) -> bool {
    OVERLOADS.contains(&(method, argument_count)) || NAMES.split(' ').any(|name| name == method)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Budget, Sample, Template};

    #[test]
    fn listed_methods_are_reported_and_return_null() {
        let sample = Sample::from_json("{}").unwrap();
        let calls = NAMES.split(' ').flat_map(|name| [(name, 0), (name, 1)]);
        for (name, count) in calls.chain(OVERLOADS) {
            let arguments = vec!["$x"; count].join(", ");
            let text = format!("#foreach($x in ['a', 0, 1.5, true, [1], {{'a': 1}}])$!x.{name}({arguments})#end");
            let template = Template::parse(&text).unwrap();
            assert!(template.unsupported_call().is_some(), "{name}");
            assert_eq!(template.render(&mut sample.exchange(), Budget::default()).unwrap(), "", "{name}");
        }
    }
}
