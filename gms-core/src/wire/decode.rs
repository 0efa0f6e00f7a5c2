//! A layer between serde and bincode that stops a short, hostile message from allocating much
//! memory.
//!
//! serde reserves up to 1 MiB for each list whose length is announced, however few bytes follow;
//! bincode allocates a string's announced length before it looks for its bytes. Here lists announce
//! no length and grow element by element, strings are borrowed from the input before they are
//! copied, and the memory of all elements together is bounded, since an element of two bytes on the
//! wire may take fifty in memory.

use std::cell::Cell;
use std::fmt;
use std::marker::PhantomData;

use bincode::config::{Config, standard};
use serde::Serialize;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error, SeqAccess, VariantAccess, Visitor,
};

/// The reason why a message could not be decoded. No part of the message was used.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, thiserror::Error, strum::IntoStaticStr,
)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum DecodeError {
    /// There are more bytes than the channel carries.
    #[error("{0} bytes are more than the channel carries")]
    TooLong(usize),
    /// The input ends in the middle of a message.
    #[error("the bytes end within the message")]
    Truncated,
    /// This build does not support the message's wire version.
    #[error("this build does not speak wire version {0}")]
    UnknownVersion(u8),
    /// This build does not know the message's kind.
    #[error("message kind {0} is not known here")]
    UnknownKind(u8),
    /// A frame arrived as a datagram, or a datagram as a frame.
    #[error("the message belongs to the other channel")]
    OtherChannel,
    /// A field has an invalid value.
    #[error("a field of the message is malformed")]
    Malformed,
    /// The encoding is not canonical: the encoder would write other bytes for this message.
    #[error("the message is not in its only form")]
    NotCanonical,
    /// Bytes follow the message.
    #[error("{0} bytes follow the message")]
    Trailing(usize),
    /// The message's lists would take too much memory.
    #[error("the message would take too much memory")]
    TooMuchMemory,
}

impl DecodeError {
    /// Returns a short name of the error, for use as a metric's label.
    pub fn cause(&self) -> &'static str {
        self.into()
    }
}

/// Decodes a message from the front of `bytes`, and returns it with the number of bytes consumed.
/// List elements may take at most `memory` bytes in total.
pub(crate) fn decode<T: DeserializeOwned, C: Config>(
    bytes: &[u8],
    config: C,
    memory: usize,
) -> Result<(T, usize), DecodeError> {
    let budget = Cell::new(Some(memory));
    let seed = Bounded { inner: PhantomData::<T>, budget: &budget, is_list: false };
    bincode::serde::seed_decode_from_slice(seed, bytes, config).map_err(|error| match error {
        _ if budget.get().is_none() => DecodeError::TooMuchMemory,
        bincode::error::DecodeError::UnexpectedEnd { .. } => DecodeError::Truncated,
        bincode::error::DecodeError::LimitExceeded => DecodeError::TooMuchMemory,
        _ => DecodeError::Malformed,
    })
}

/// Memory limit for a small value that is embedded in a message, such as a job's state or an update
/// to it.
const VALUE_BYTES_MAX: usize = 1_024;
/// Memory limit for a snapshot of all schedules.
const LARGE_BYTES_MAX: usize = 8 << 20;

pub(crate) fn value_bytes<T: Serialize>(value: &T) -> Vec<u8> {
    bincode::serde::encode_to_vec(value, standard()).expect("these values have no field that bincode refuses")
}

/// Decodes the value at the start of `bytes`. Also returns the rest, which newer builds may have
/// appended.
pub(crate) fn read_value<T: DeserializeOwned>(bytes: &[u8]) -> Option<(T, &[u8])> {
    let (value, used) = decode(bytes, standard().with_limit::<VALUE_BYTES_MAX>(), VALUE_BYTES_MAX).ok()?;
    Some((value, &bytes[used..]))
}

/// Like [`read_value`], for a value that may fill a frame.
pub(crate) fn read_large_value<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    Some(decode(bytes, standard().with_limit::<LARGE_BYTES_MAX>(), LARGE_BYTES_MAX).ok()?.0)
}

/// Wraps a serde deserializer, visitor, seed or accessor, and passes the memory budget on to nested
/// ones.
struct Bounded<'b, X> {
    inner: X,
    /// Bytes that elements of lists may still take; `None` once overdrawn.
    budget: &'b Cell<Option<usize>>,
    /// Whether this visits a list. Only list elements are charged, because a struct's fields are
    /// part of its own size.
    is_list: bool,
}

impl<'b, X> Bounded<'b, X> {
    const fn pass<Y>(&self, inner: Y) -> Bounded<'b, Y> {
        Bounded { inner, budget: self.budget, is_list: false }
    }
}

impl<'de, X: DeserializeSeed<'de>> DeserializeSeed<'de> for Bounded<'_, X> {
    type Value = X::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<X::Value, D::Error> {
        let deserializer = self.pass(deserializer);
        self.inner.deserialize(deserializer)
    }
}

macro_rules! forward_deserializer {
    ($($method:ident => $inner:ident ($($arg:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($arg: $type,)* visitor: V) -> Result<V::Value, X::Error> {
            let visitor = self.pass(visitor);
            self.inner.$inner($($arg,)* visitor)
        }
    )*};
}

impl<'de, X: Deserializer<'de>> Deserializer<'de> for Bounded<'_, X> {
    type Error = X::Error;

    forward_deserializer! {
        deserialize_any => deserialize_any()
        deserialize_bool => deserialize_bool()
        deserialize_u8 => deserialize_u8()
        deserialize_u16 => deserialize_u16()
        deserialize_u32 => deserialize_u32()
        deserialize_u64 => deserialize_u64()
        deserialize_i32 => deserialize_i32()
        deserialize_str => deserialize_str()
        deserialize_string => deserialize_str()
        deserialize_bytes => deserialize_bytes()
        deserialize_option => deserialize_option()
        deserialize_newtype_struct => deserialize_newtype_struct(name: &'static str)
        deserialize_tuple => deserialize_tuple(len: usize)
        deserialize_tuple_struct => deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_struct => deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum => deserialize_enum(name: &'static str, variants: &'static [&'static str])
        deserialize_identifier => deserialize_identifier()
    }

    // No message uses these types, and bincode rejects `deserialize_any`.
    serde::forward_to_deserialize_any! {
        i8 i16 i64 f32 f64 char byte_buf unit unit_struct map ignored_any
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, X::Error> {
        let visitor = Bounded { inner: visitor, budget: self.budget, is_list: true };
        self.inner.deserialize_seq(visitor)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! forward_visitor {
    ($($method:ident: $type:ty)*) => {$(
        fn $method<E: Error>(self, value: $type) -> Result<X::Value, E> {
            self.inner.$method(value)
        }
    )*};
}

/// Forwards only the types that messages use.
impl<'de, X: Visitor<'de>> Visitor<'de> for Bounded<'_, X> {
    type Value = X::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    forward_visitor! {
        visit_bool: bool
        visit_u8: u8
        visit_u16: u16
        visit_u32: u32
        visit_u64: u64
        visit_i32: i32
        visit_str: &str
        visit_borrowed_str: &'de str
        visit_bytes: &[u8]
        visit_borrowed_bytes: &'de [u8]
    }

    fn visit_none<E: Error>(self) -> Result<X::Value, E> {
        self.inner.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<X::Value, D::Error> {
        let deserializer = self.pass(deserializer);
        self.inner.visit_some(deserializer)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<X::Value, D::Error> {
        let deserializer = self.pass(deserializer);
        self.inner.visit_newtype_struct(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<X::Value, A::Error> {
        let seq = Bounded { inner: seq, budget: self.budget, is_list: self.is_list };
        self.inner.visit_seq(seq)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<X::Value, A::Error> {
        let data = self.pass(data);
        self.inner.visit_enum(data)
    }
}

impl<'de, X: SeqAccess<'de>> SeqAccess<'de> for Bounded<'_, X> {
    type Error = X::Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, X::Error> {
        let seed = self.pass(seed);
        let element = self.inner.next_element_seed(seed)?;
        if self.is_list && element.is_some() {
            let left = self.budget.get().and_then(|budget| budget.checked_sub(size_of::<T::Value>().max(1)));
            self.budget.set(left);
            if left.is_none() {
                return Err(X::Error::custom("too much memory"));
            }
        }
        Ok(element)
    }

    fn size_hint(&self) -> Option<usize> {
        None
    }
}

impl<'de, 'b, X: EnumAccess<'de>> EnumAccess<'de> for Bounded<'b, X> {
    type Error = X::Error;
    type Variant = Bounded<'b, X::Variant>;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self::Variant), X::Error> {
        let (value, variant) = self.inner.variant_seed(seed)?;
        Ok((value, Bounded { inner: variant, budget: self.budget, is_list: false }))
    }
}

impl<'de, X: VariantAccess<'de>> VariantAccess<'de> for Bounded<'_, X> {
    type Error = X::Error;

    fn unit_variant(self) -> Result<(), X::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, X::Error> {
        let seed = self.pass(seed);
        self.inner.newtype_variant_seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, X::Error> {
        let visitor = self.pass(visitor);
        self.inner.tuple_variant(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, X::Error> {
        let visitor = self.pass(visitor);
        self.inner.struct_variant(fields, visitor)
    }
}
